import java.util.StringJoiner;
import org.apache.activemq.broker.BrokerService;
import org.apache.activemq.broker.TransportConnector;
import org.apache.activemq.broker.region.policy.PolicyEntry;
import org.apache.activemq.broker.region.policy.PolicyMap;

/** Runs ActiveMQ with KahaDB in the given folder, until standard input ends. Prints its ports for OpenWire, AMQP 1.0 and STOMP. */
public class EmbeddedActiveMQ {
    public static void main(String[] args) throws Exception {
        BrokerService broker = new BrokerService();
        broker.setDataDirectory(args[0]);
        broker.setUseJmx(false);
        broker.setSchedulerSupport(true);
        // The default of 30 s would only make the cases slower.
        PolicyEntry policy = new PolicyEntry();
        policy.setExpireMessagesPeriod(1000);
        broker.setDestinationPolicy(new PolicyMap());
        broker.getDestinationPolicy().setDefaultEntry(policy);
        for (String scheme : new String[] {"tcp", "amqp", "stomp"}) broker.addConnector(scheme + "://127.0.0.1:0");
        broker.start();
        StringJoiner ports = new StringJoiner(" ");
        for (TransportConnector connector : broker.getTransportConnectors()) ports.add("" + connector.getConnectUri().getPort());
        System.out.println(ports);
        System.in.readAllBytes();
        broker.stop();
    }
}
