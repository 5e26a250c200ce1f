import java.time.Duration;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.errors.ProducerFencedException;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** Runs the transactions that transactions_test.go describes, with a consumer of KIP-848. Arguments: ADDR INPUTS. */
class Transactions {
	static KafkaProducer<String, String> start(String addr) {
		var producer = new KafkaProducer<>(Map.of("bootstrap.servers", addr, "transactional.id", "writer"), new StringSerializer(), new StringSerializer());
		producer.initTransactions();
		return producer;
	}

	static void begin(KafkaProducer<String, String> producer, String value) throws Exception {
		producer.beginTransaction();
		producer.send(new ProducerRecord<>("out", value)).get();
	}

	public static void main(String[] args) throws Exception {
		var first = start(args[0]);
		begin(first, "committed");
		first.commitTransaction();
		begin(first, "aborted");
		first.abortTransaction();
		begin(first, "fenced");
		var second = start(args[0]);
		try {
			first.commitTransaction();
			throw new AssertionError("the first producer is not fenced");
		} catch (ProducerFencedException expected) {
			first.close();
		}

		var consumer = new KafkaConsumer<>(Map.of(
			"bootstrap.servers", args[0], "group.id", "copier", "group.protocol", "consumer", "isolation.level", "read_committed",
			"enable.auto.commit", false, "auto.offset.reset", "earliest", "max.poll.records", 5), new StringDeserializer(), new StringDeserializer());
		consumer.subscribe(List.of("in"));
		for (int left = Integer.parseInt(args[1]); left > 0; ) {
			var records = consumer.poll(Duration.ofMillis(100));
			if (records.isEmpty()) {
				continue;
			}
			second.beginTransaction();
			records.forEach(r -> second.send(new ProducerRecord<>("out", r.key(), r.value())));
			second.sendOffsetsToTransaction(records.nextOffsets(), consumer.groupMetadata());
			second.commitTransaction();
			left -= records.count();
		}
		consumer.close();
		second.close();
	}
}
