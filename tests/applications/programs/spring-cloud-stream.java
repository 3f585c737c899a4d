// /// application
// maven = ["org.springframework.cloud:spring-cloud-stream-binder-rabbit:4.3.0", "org.slf4j:slf4j-api:2.0.17"]
// run = 'javac -proc:none -cp "$INSTALLED/jars/*" -d classes "$PROGRAM" && exec java -cp "classes:$INSTALLED/jars/*" shop.Shop'
// input = "amqp"
// output = "amqp"
// queue = "incoming.shop"
// ///
package shop;

import java.util.Map;
import java.util.function.Function;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.boot.builder.SpringApplicationBuilder;
import org.springframework.context.annotation.Bean;

/** A function between two bindings. The binder declares the queue of its group. */
@EnableAutoConfiguration
class Shop {
    @Bean
    public Function<Map<String, Object>, Map<String, Object>> process() {
        return order -> order;
    }

    public static void main(String[] arguments) {
        new SpringApplicationBuilder(Shop.class).properties(
            "spring.main.web-application-type=none",
            "spring.rabbitmq.addresses=" + System.getenv("AMQP_URL").replace("/%2F", ""),
            "spring.cloud.stream.bindings.process-in-0.destination=incoming",
            "spring.cloud.stream.bindings.process-in-0.group=shop",
            "spring.cloud.stream.bindings.process-out-0.destination=amq.direct",
            "spring.cloud.stream.rabbit.bindings.process-in-0.consumer.transacted=true",
            "spring.cloud.stream.rabbit.bindings.process-out-0.producer.transacted=true",
            "spring.cloud.stream.rabbit.bindings.process-out-0.producer.declareExchange=false",
            "spring.cloud.stream.rabbit.bindings.process-out-0.producer.routingKey=results"
        ).run();
    }
}
