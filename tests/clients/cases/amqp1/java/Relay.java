package boot;

import jakarta.jms.ConnectionFactory;
import org.apache.qpid.jms.JmsConnectionFactory;
import org.springframework.boot.ApplicationArguments;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.context.annotation.Bean;
import org.springframework.jms.annotation.JmsListener;
import org.springframework.messaging.handler.annotation.SendTo;

/** Spring Boot with its default settings, under which a listener is transacted. Arguments: the virtual host, three ports. */
@SpringBootApplication
public class Relay {
    public static void main(String[] args) {
        SpringApplication.run(Relay.class, args);
    }

    @Bean
    ConnectionFactory connectionFactory(ApplicationArguments args) {
        var uri = "failover:(amqp://127.0.0.1:%2$s,amqp://127.0.0.1:%3$s,amqp://127.0.0.1:%4$s)?failover.nested.amqp.vhost=vhost:%1$s";
        return new JmsConnectionFactory("guest", "guest", uri.formatted((Object[]) args.getSourceArgs()));
    }

    @JmsListener(destination = "in")
    @SendTo("out")
    public byte[] relay(byte[] body) {
        return body;
    }
}
