import java.math.BigInteger;
import java.nio.charset.StandardCharsets;
import java.util.Arrays;
import java.util.Date;
import java.util.Enumeration;
import java.util.HexFormat;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import javax.jms.BytesMessage;
import javax.jms.Connection;
import javax.jms.JMSException;
import javax.jms.Message;
import javax.jms.MessageConsumer;
import javax.jms.MessageProducer;
import javax.jms.ObjectMessage;
import javax.jms.Queue;
import javax.jms.Session;
import javax.jms.TextMessage;
import org.apache.qpid.jms.JmsConnectionFactory;
import org.apache.qpid.jms.message.JmsMessage;
import org.apache.qpid.jms.message.facade.JmsMapMessageFacade;
import org.apache.qpid.proton.amqp.Binary;
import org.apache.qpid.proton.amqp.Decimal128;
import org.apache.qpid.proton.amqp.Decimal32;
import org.apache.qpid.proton.amqp.Decimal64;
import org.apache.qpid.proton.amqp.Symbol;
import org.apache.qpid.proton.amqp.UnsignedByte;
import org.apache.qpid.proton.amqp.UnsignedInteger;
import org.apache.qpid.proton.amqp.UnsignedLong;
import org.apache.qpid.proton.amqp.UnsignedShort;

/**
 * Sends messages with every AMQP type, or prints COUNT messages. See jms_types.py.
 *
 * <p>Usage: JmsTypes URL USER PASSWORD QUEUE [COUNT]
 *
 * <p>A message is printed as one line of words {@code NAME:text|bytes|null:HEX}.
 */
public class JmsTypes {
    private static final String TEXT = "\u00e9\0\ud83d\ude00";

    public static void main(String[] arguments) throws Exception {
        var factory = new JmsConnectionFactory(arguments[0]);
        try (Connection connection = factory.createConnection(arguments[1], arguments[2])) {
            Session session = connection.createSession(Session.AUTO_ACKNOWLEDGE);
            Queue queue = session.createQueue(arguments[3]);
            connection.start();
            if (arguments.length == 4) {
                MessageProducer producer = session.createProducer(queue);
                for (Message message : messages(session)) {
                    producer.send(message);
                }
            } else {
                MessageConsumer consumer = session.createConsumer(queue);
                for (int left = Integer.parseInt(arguments[4]); left > 0; left--) {
                    System.out.println(format(consumer.receive()));
                }
            }
        }
    }

    private static List<Message> messages(Session session) throws JMSException {
        // The JMS interfaces allow only Java's primitive types, but Qpid's facades take all.
        var typed = (JmsMessage) session.createMapMessage();
        for (var entry : scalars().entrySet()) {
            ((JmsMapMessageFacade) typed.getFacade()).put(entry.getKey(), entry.getValue());
            typed.getFacade().setProperty(entry.getKey(), entry.getValue());
        }

        var entries = new LinkedHashMap<Object, Object>();
        entries.put(1, "number");
        entries.put("1", Arrays.asList("a", null));
        Symbol[] array = {Symbol.valueOf("a"), Symbol.valueOf("b")};
        entries.put(new Binary(new byte[] {-1}), Map.of("array", array));
        ObjectMessage nested = session.createObjectMessage();
        nested.setBooleanProperty("JMS_AMQP_TYPED_ENCODING", true);
        nested.setObject(entries);

        BytesMessage bytes = session.createBytesMessage();
        for (int value = 0; value < 256; value++) {
            bytes.writeByte((byte) value);
        }
        bytes.setJMSCorrelationIDAsBytes(new byte[] {-1, 0});

        TextMessage grouped = session.createTextMessage(TEXT);
        grouped.setStringProperty("JMSXGroupID", "group");
        grouped.setJMSCorrelationID("request");
        return List.of(
                typed,
                nested,
                session.createTextMessage(null),
                session.createTextMessage(""),
                session.createBytesMessage(),
                bytes,
                grouped);
    }

    private static Map<String, Object> scalars() {
        var values = new LinkedHashMap<String, Object>();
        values.put("null", null);
        values.put("boolean", true);
        values.put("byte", Byte.MIN_VALUE);
        values.put("short", Short.MIN_VALUE);
        values.put("int", Integer.MIN_VALUE);
        values.put("long", Long.MIN_VALUE);
        values.put("ubyte", UnsignedByte.valueOf((byte) -1));
        values.put("ushort", UnsignedShort.valueOf((short) -1));
        values.put("uint", UnsignedInteger.valueOf(-1));
        values.put("ulong", UnsignedLong.valueOf(-1));
        values.put("float", 0.1f);
        values.put("double", Double.MIN_VALUE);
        values.put("nan", Float.NaN);
        values.put("infinity", Double.NEGATIVE_INFINITY);
        values.put("decimal32", new Decimal32(0xb18002ee));
        values.put("decimal64", new Decimal64(0x77fb86f26fc0ffffL));
        // The exponent -18 has the bias 6176, and follows the 113 bits of the coefficient.
        var bits = BigInteger.valueOf(6176 - 18).shiftLeft(113);
        bits = bits.add(new BigInteger("1234123456789012345678"));
        values.put("decimal128", new Decimal128(bits.shiftRight(64).longValue(), bits.longValue()));
        values.put("char", '\u00e9');
        values.put("timestamp", new Date(253_402_300_799_999L));
        values.put("uuid", UUID.fromString("00112233-4455-6677-8899-aabbccddeeff"));
        values.put("symbol", Symbol.valueOf("symbol"));
        values.put("string", TEXT);
        values.put("empty", "");
        values.put("binary", new Binary(new byte[] {-1, 0}));
        return values;
    }

    private static String format(Message message) throws JMSException {
        Object body;
        if (message instanceof BytesMessage bytes) {
            body = new byte[(int) bytes.getBodyLength()];
            bytes.readBytes((byte[]) body);
        } else {
            body = ((TextMessage) message).getText();
        }
        String line = word("body", body);
        if (message.getJMSCorrelationID() != null) {
            line += word("JMSCorrelationID", message.getJMSCorrelationID());
        }
        for (Enumeration<?> names = message.getPropertyNames(); names.hasMoreElements(); ) {
            String name = (String) names.nextElement();
            // The provider sets these, such as JMSXDeliveryCount.
            if (!name.startsWith("JMSX")) {
                line += word(name, message.getObjectProperty(name));
            }
        }
        return line;
    }

    private static String word(String name, Object value) {
        if (value == null) {
            return name + ":null: ";
        } else if (value instanceof String text) {
            byte[] bytes = text.getBytes(StandardCharsets.UTF_8);
            return name + ":text:" + HexFormat.of().formatHex(bytes) + " ";
        }
        byte[] bytes =
                value instanceof Binary binary ? Binary.copy(binary).getArray() : (byte[]) value;
        return name + ":bytes:" + HexFormat.of().formatHex(bytes) + " ";
    }
}
