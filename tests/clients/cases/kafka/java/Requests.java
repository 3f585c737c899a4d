import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.DataInputStream;
import java.net.Socket;
import java.nio.ByteBuffer;
import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Scanner;
import java.util.TreeMap;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.protocol.ApiKeys;
import org.apache.kafka.common.protocol.MessageUtil;
import org.apache.kafka.common.protocol.types.Schema;
import org.apache.kafka.common.protocol.types.Struct;
import org.apache.kafka.common.protocol.types.TaggedFields;
import org.apache.kafka.common.protocol.types.Type;
import org.apache.kafka.common.record.internal.MemoryRecords;
import org.apache.kafka.common.record.internal.SimpleRecord;
import org.apache.kafka.common.compress.Compression;
import org.apache.kafka.common.requests.RequestHeader;
import org.apache.kafka.common.requests.ResponseHeader;

/**
 * Sends the request of each line of input, built from Kafka's own schemas, and prints its response. Both are JSON.
 * A value applies to the fields of its name at any depth. An array that is not given has one element.
 */
public class Requests {
  public record Call(int port, String user, ApiKeys api, short version, Map<String, Object> values) {}

  static Object built(Type type, String name, Map<?, ?> values) {
    Object value = values.get(name);
    if (type instanceof TaggedFields) return new TreeMap<>();
    if (value == null && values.containsKey(name)) return null;
    if (type.isArray()) {
      var element = type.arrayElementType().get();
      if (!(value instanceof List<?> list)) return new Object[] {built(element, name, values)};
      return list.stream().map(it -> built(element, "", it instanceof Map<?, ?> own ? own : Map.of("", it))).toArray();
    }
    if (type instanceof Schema schema) {
      var struct = new Struct(schema);
      for (var field : schema.fields()) struct.set(field, built(field.def.type, field.def.name, values));
      return struct;
    }
    Number number = value instanceof Number given ? given : 0;
    String text = value instanceof String given ? given : "";
    if (name.equals("records")) {
      var record = new SimpleRecord(System.currentTimeMillis(), new byte[1]);
      return values.containsKey("transactional_id")
          ? MemoryRecords.withTransactionalRecords(Compression.NONE, 999_999, (short) 0, 0, record)
          : MemoryRecords.withRecords(Compression.NONE, record);
    }
    return switch (type.toString().replace("COMPACT_", "")) {
      case "BOOLEAN" -> Boolean.TRUE.equals(value);
      case "INT8" -> Byte.valueOf(number.byteValue());
      case "INT16" -> Short.valueOf(number.shortValue());
      case "INT32" -> Integer.valueOf(number.intValue());
      case "INT64" -> Long.valueOf(number.longValue());
      case "UUID" -> Uuid.ZERO_UUID;
      case "BYTES" -> ByteBuffer.wrap(text.getBytes());
      case "STRING" -> text;
      default -> value;
    };
  }

  static Object plain(Object value) {
    if (value instanceof Object[] array) return Arrays.stream(array).map(Requests::plain).toList();
    if (!(value instanceof Struct struct)) return value instanceof Number || value instanceof String ? value : null;
    var fields = new HashMap<String, Object>();
    for (var field : struct.schema().fields()) fields.put(field.def.name, plain(struct.get(field)));
    return fields;
  }

  static Object ask(Socket socket, ApiKeys api, short version, Map<?, ?> values) throws Exception {
    var header = new RequestHeader(api, version, "requests", 1);
    var body = (Struct) built(api.messageType.requestSchemas()[version], "", values);
    var frame = ByteBuffer.allocate(100 + body.sizeOf()).putInt(0);
    body.writeTo(frame.put(MessageUtil.toByteBufferAccessor(header.data(), header.headerVersion()).buffer()));
    socket.getOutputStream().write(frame.putInt(0, frame.position() - 4).array(), 0, frame.position());
    var input = new DataInputStream(socket.getInputStream());
    var response = ByteBuffer.wrap(input.readNBytes(input.readInt()));
    ResponseHeader.parse(response, api.responseHeaderVersion(version));
    var result = plain(api.messageType.responseSchemas()[version].read(response));
    if (response.hasRemaining()) throw new IllegalStateException("bytes are left of " + api);
    return result;
  }

  public static void main(String[] none) throws Exception {
    var json = new ObjectMapper();
    var sockets = new HashMap<String, Socket>();
    for (var input = new Scanner(System.in); input.hasNextLine(); ) {
      var call = json.readValue(input.nextLine(), Call.class);
      var socket = sockets.get(call.port + call.user);
      if (socket == null) {
        sockets.put(call.port + call.user, socket = new Socket("127.0.0.1", call.port));
        socket.setSoTimeout(90_000);
        ask(socket, ApiKeys.SASL_HANDSHAKE, (short) 1, Map.of("mechanism", "PLAIN"));
        ask(socket, ApiKeys.SASL_AUTHENTICATE, (short) 1, Map.of("auth_bytes", "\0" + call.user + "\0guest"));
      }
      System.out.println(json.writeValueAsString(ask(socket, call.api, call.version, call.values)));
    }
  }
}
