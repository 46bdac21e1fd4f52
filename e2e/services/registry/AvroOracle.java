import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import org.apache.avro.AvroRuntimeException;
import org.apache.avro.Schema;
import org.apache.avro.SchemaCompatibility;

/**
 * Reads lines with a reader's and a writer's schema, separated by a tab. For each, prints a verdict
 * and the writer's schema as a Java serializer would send it.
 */
public class AvroOracle {
    public static void main(String[] arguments) {
        var input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        input.lines().forEach(line -> System.out.println(judge(line.split("\t"))));
    }

    private static String judge(String[] texts) {
        Schema reader, writer;
        try {
            reader = new Schema.Parser().parse(texts[0]);
            writer = new Schema.Parser().parse(texts[1]);
        } catch (AvroRuntimeException invalid) {
            return "INVALID\t";
        }
        try {
            var result = SchemaCompatibility.checkReaderWriterCompatibility(reader, writer);
            return result.getType() + "\t" + writer;
        } catch (AvroRuntimeException fieldMatchesSeveralAliases) {
            return "INCOMPATIBLE\t" + writer;
        }
    }
}
