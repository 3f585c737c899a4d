package relay;

import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.context.event.EventListener;
import org.springframework.messaging.handler.annotation.MessageMapping;
import org.springframework.messaging.handler.annotation.SendTo;
import org.springframework.messaging.simp.annotation.SendToUser;
import org.springframework.messaging.simp.broker.BrokerAvailabilityEvent;
import org.springframework.messaging.simp.config.MessageBrokerRegistry;
import org.springframework.stereotype.Controller;
import org.springframework.web.socket.config.annotation.EnableWebSocketMessageBroker;
import org.springframework.web.socket.config.annotation.StompEndpointRegistry;
import org.springframework.web.socket.config.annotation.WebSocketMessageBrokerConfigurer;

/** Relays its browsers to the broker that the system properties `port` and `vhost` name. */
@Controller
@EnableAutoConfiguration
@EnableWebSocketMessageBroker
public class Chat implements WebSocketMessageBrokerConfigurer {
  public static void main(String[] arguments) {
    SpringApplication.run(Chat.class, arguments);
  }

  @Override
  public void configureMessageBroker(MessageBrokerRegistry registry) {
    registry.setApplicationDestinationPrefixes("/app");
    // Otherwise, Spring's error for the closed connection can overtake the receipt of DISCONNECT.
    registry.setPreservePublishOrder(true);
    registry.enableStompBrokerRelay("/topic", "/queue")
        .setRelayHost("127.0.0.1")
        .setRelayPort(Integer.getInteger("port"))
        .setVirtualHost(System.getProperty("vhost"))
        .setUserDestinationBroadcast("/topic/unresolved")
        .setUserRegistryBroadcast("/topic/registry");
  }

  @Override
  public void registerStompEndpoints(StompEndpointRegistry registry) {
    registry.addEndpoint("/ws").setAllowedOriginPatterns("*");
  }

  @EventListener
  public void report(BrokerAvailabilityEvent event) {
    System.out.println("available: " + event.isBrokerAvailable());
  }

  @MessageMapping("/say")
  @SendTo("/topic/room")
  public String say(String text) {
    return "all: " + text;
  }

  @MessageMapping("/ask")
  @SendToUser("/queue/replies")
  public String ask(String text) {
    return "you: " + text;
  }
}
