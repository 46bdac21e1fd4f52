import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.util.ArrayList;
import java.util.Collections;
import java.util.Enumeration;
import java.util.HexFormat;
import java.util.List;
import javax.jms.BytesMessage;
import javax.jms.Connection;
import javax.jms.Destination;
import javax.jms.JMSException;
import javax.jms.MapMessage;
import javax.jms.Message;
import javax.jms.MessageConsumer;
import javax.jms.MessageProducer;
import javax.jms.Session;
import javax.jms.TextMessage;
import org.apache.qpid.jms.JmsConnectionFactory;

/**
 * Sends the lines of standard input as JMS messages, or prints messages until it is killed.
 *
 * <p>Usage: JmsClient URL USER PASSWORD send|receive queue:NAME|topic:NAME
 *
 * <p>A line is {@code text WORD}, {@code bytes HEX} or {@code map NAME=NUMBER,...}, followed by any
 * properties as {@code NAME=VALUE}. The correlation ID counts as the property JMSCorrelationID.
 */
public class JmsClient {
    private static final String CORRELATION_ID = "JMSCorrelationID";
    private static final int MESSAGES_PER_TRANSACTION = 1000;

    public static void main(String[] arguments) throws Exception {
        var factory = new JmsConnectionFactory(arguments[0]);
        try (Connection connection = factory.createConnection(arguments[1], arguments[2])) {
            boolean sends = arguments[3].equals("send");
            Session session = connection.createSession(
                    sends ? Session.SESSION_TRANSACTED : Session.CLIENT_ACKNOWLEDGE);
            String[] name = arguments[4].split(":");
            Destination destination = name[0].equals("topic")
                    ? session.createTopic(name[1])
                    : session.createQueue(name[1]);
            connection.start();
            if (sends) {
                send(session, session.createProducer(destination));
            } else {
                receive(session.createConsumer(destination));
            }
        }
    }

    private static void send(Session session, MessageProducer producer) throws Exception {
        var input = new BufferedReader(new InputStreamReader(System.in));
        int count = 0;
        for (String line; (line = input.readLine()) != null; ) {
            producer.send(parse(session, line.split(" ")));
            if (++count % MESSAGES_PER_TRANSACTION == 0) {
                session.commit();
            }
        }
        session.commit();
    }

    private static void receive(MessageConsumer consumer) throws JMSException {
        while (true) {
            Message message = consumer.receive();
            System.out.println(format(message));
            message.acknowledge();
        }
    }

    private static Message parse(Session session, String[] words) throws JMSException {
        Message message = switch (words[0]) {
            case "text" -> session.createTextMessage(words[1]);
            case "bytes" -> {
                BytesMessage bytes = session.createBytesMessage();
                bytes.writeBytes(HexFormat.of().parseHex(words[1]));
                yield bytes;
            }
            case "map" -> {
                MapMessage map = session.createMapMessage();
                for (String entry : words[1].split(",")) {
                    map.setInt(entry.split("=")[0], Integer.parseInt(entry.split("=")[1]));
                }
                yield map;
            }
            default -> throw new IllegalArgumentException("unknown kind of message: " + words[0]);
        };
        for (int index = 2; index < words.length; index++) {
            String[] property = words[index].split("=");
            if (property[0].equals(CORRELATION_ID)) {
                message.setJMSCorrelationID(property[1]);
            } else {
                message.setStringProperty(property[0], property[1]);
            }
        }
        return message;
    }

    private static String format(Message message) throws JMSException {
        List<String> words = new ArrayList<>();
        for (Enumeration<?> names = message.getPropertyNames(); names.hasMoreElements(); ) {
            String name = (String) names.nextElement();
            // The provider sets these, such as JMSXDeliveryCount.
            if (!name.startsWith("JMSX")) {
                words.add(name + "=" + message.getStringProperty(name));
            }
        }
        if (message.getJMSCorrelationID() != null) {
            words.add(CORRELATION_ID + "=" + message.getJMSCorrelationID());
        }
        Collections.sort(words);
        words.add(0, message instanceof TextMessage text
                ? "text " + text.getText()
                : "bytes " + HexFormat.of().formatHex(message.getBody(byte[].class)));
        return String.join(" ", words);
    }
}
