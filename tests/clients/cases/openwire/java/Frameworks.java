import jakarta.jms.*;
import java.util.Map;
import java.util.concurrent.atomic.AtomicInteger;
import org.apache.camel.CamelContext;
import org.apache.camel.ProducerTemplate;
import org.apache.camel.builder.RouteBuilder;
import org.apache.camel.component.jms.JmsComponent;
import org.apache.camel.impl.DefaultCamelContext;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.jms.annotation.JmsListener;
import org.springframework.jms.core.JmsTemplate;

/** Spring Boot's starter, and Camel on its connection factory. The properties `spring.activemq.*` name the broker. */
@EnableAutoConfiguration
public class Frameworks {
    static final AtomicInteger ATTEMPTS = new AtomicInteger();

    @JmsListener(destination = "requests", concurrency = "3")
    String respond(String request) {
        return request.toUpperCase();
    }

    @JmsListener(destination = "failing")
    void fail(String body) {
        ATTEMPTS.incrementAndGet();
        throw new IllegalArgumentException(body);
    }

    public static void main(String[] args) throws Exception {
        String[] settings = {"--logging.level.root=error", "--spring.jms.template.receive-timeout=60s"};
        try (var context = SpringApplication.run(Frameworks.class, settings); CamelContext camel = new DefaultCamelContext()) {
            JmsTemplate template = context.getBean(JmsTemplate.class);
            template.convertAndSend("failing", "poison");
            spring(template);
            camel.addComponent("jms", JmsComponent.jmsComponent(context.getBean(ConnectionFactory.class)));
            camel(camel, template);
            Features.equal("poison", template.receiveAndConvert("ActiveMQ.DLQ"));
            Features.equal(7, ATTEMPTS.get());
        }
    }

    static void spring(JmsTemplate template) throws JMSException {
        for (int number = 0; number < 10; number++) template.convertAndSend("maps", Map.of("number", number));
        for (int number = 0; number < 10; number++) {
            Message message = template.receive("maps");
            Features.equal(false, message.getJMSRedelivered());
            Features.equal(true, ((MapMessage) message).itemExists("number"));
            Message reply = template.sendAndReceive("requests", session -> session.createTextMessage("ping"));
            Features.equal("PING", ((TextMessage) reply).getText());
        }
    }

    static void camel(CamelContext camel, JmsTemplate template) throws Exception {
        RouteBuilder.addRoutes(camel, routes -> {
            routes.from("jms:greetings?concurrentConsumers=2").transform().simple("hello ${body}");
            routes.from("jms:in?transacted=true").to("jms:out");
        });
        camel.start();
        ProducerTemplate producer = camel.createProducerTemplate();
        for (String replies : new String[] {"", "&replyTo=shared&receiveTimeout=200", "&replyTo=own&replyToType=Exclusive"}) {
            for (String name : new String[] {"a", "b", "c", "d"}) {
                Features.equal("hello " + name, producer.requestBody("jms:greetings?requestTimeout=60000" + replies, name));
            }
        }
        producer.sendBody("jms:in", "moved");
        Features.equal("moved", template.receiveAndConvert("out"));
    }
}
