import java.io.DataInputStream;
import java.net.Socket;
import java.nio.ByteBuffer;
import java.util.regex.Pattern;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.protocol.ApiKeys;
import org.apache.kafka.common.protocol.MessageUtil;
import org.apache.kafka.common.protocol.types.Schema;
import org.apache.kafka.common.protocol.types.Struct;
import org.apache.kafka.common.protocol.types.TaggedFields;
import org.apache.kafka.common.protocol.types.Type;
import org.apache.kafka.common.requests.RequestHeader;
import org.apache.kafka.common.requests.ResponseHeader;

/**
 * Sends every version of every request that Holdfast offers, built from Kafka's own schemas, to Holdfast and to Kafka.
 * Prints responses that do not fit their schemas, and error codes that differ. Takes both ports and a topic.
 */
public class Versions {
  static String text;

  static Object sample(Type type, String name) {
    if (type instanceof TaggedFields) return new java.util.TreeMap<>();
    if (type.isArray()) return name.matches("assignments|forgotten.*") ? new Object[0] : new Object[] {sample(type.arrayElementType().get(), name)};
    if (type instanceof Schema schema) {
      var struct = new Struct(schema);
      for (var field : schema.fields()) struct.set(field, sample(field.def.type, field.def.name));
      return struct;
    }
    int number = name.matches("acks|replica_id|generation.*|.*epoch|timestamp|producer_id") ? -1
        : name.matches("timeout_ms|.*max_bytes") ? 5000 : name.equals("resource_type") ? 2
        : name.matches("num_partitions|replication_factor|endpoint_type|pattern_type_filter|resource_type_filter|operation|permission_type") ? 1 : 0;
    return switch (type.toString().replace("COMPACT_", "")) {
      case "BOOLEAN" -> false;
      case "INT8" -> Byte.valueOf((byte) number);
      case "INT16" -> Short.valueOf((short) number);
      case "INT32" -> Integer.valueOf(number);
      case "INT64" -> Long.valueOf(number);
      case "UUID" -> Uuid.ZERO_UUID;
      case "BYTES" -> ByteBuffer.allocate(0);
      case "STRING" -> name.equals("member_id") ? "" : text;
      default -> name.matches("name|value") ? text : null;
    };
  }

  static Struct ask(String port, ApiKeys api, short version) throws Exception {
    var header = new RequestHeader(api, version, "versions", 1);
    var frame = ByteBuffer.allocate(1 << 16).putInt(0);
    frame.put(MessageUtil.toByteBufferAccessor(header.data(), header.headerVersion()).buffer());
    ((Struct) sample(api.messageType.requestSchemas()[version], "")).writeTo(frame);
    try (var socket = new Socket("127.0.0.1", Integer.parseInt(port))) {
      socket.getOutputStream().write(frame.putInt(0, frame.position() - 4).array(), 0, frame.position());
      var input = new DataInputStream(socket.getInputStream());
      var response = ByteBuffer.wrap(input.readNBytes(input.readInt()));
      ResponseHeader.parse(response, api.responseHeaderVersion(version));
      var body = api.messageType.responseSchemas()[version].read(response);
      if (response.hasRemaining()) throw new IllegalStateException("bytes are left");
      return body;
    }
  }

  static String codes(String port, ApiKeys api, short version) {
    try {
      return Pattern.compile("error_code=(-?\\d+)").matcher(ask(port, api, version).toString()).results().map(it -> it.group(1)).toList().toString();
    } catch (Exception error) {
      return error.toString();
    }
  }

  public static void main(String[] args) throws Exception {
    for (String topic : new String[] {"absent", args[2]}) {
      for (Object offered : ask(args[0], ApiKeys.API_VERSIONS, (short) 0).getArray("api_keys")) {
        var api = ApiKeys.forId(((Struct) offered).getShort("api_key"));
        // These need content, so real clients cover them.
        if (api.name.matches("Sasl.*|Produce|WriteTxnMarkers")) continue;
        // test_authorizer.py compares these, with a Kafka that has an authorizer.
        if (api.name.matches(".*Acls|.*ScramCredentials|.*ClientQuotas")) continue;
        for (short version = api.oldestVersion(); version <= ((Struct) offered).getShort("max_version"); version++) {
          text = api == ApiKeys.DELETE_TOPICS ? "absent" : api == ApiKeys.METADATA && version < 4 ? args[2] : topic;
          String ours = codes(args[0], api, version), theirs = codes(args[1], api, version);
          if (!ours.equals(theirs) || !ours.startsWith("[")) {
            System.out.printf("%s %d, %s: %s, Kafka %s%n", api.name, version, topic.equals("absent") ? topic : "present", ours, theirs);
          }
        }
      }
    }
  }
}
