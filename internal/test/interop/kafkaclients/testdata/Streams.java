import java.util.Arrays;
import java.util.Properties;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.kstream.Materialized;
import org.apache.kafka.streams.state.Stores;

/** Counts the words in topic "lines" and writes the totals to topic "words", until standard input is closed. */
class Streams {
	public static void main(String[] args) throws Exception {
		var builder = new StreamsBuilder();
		builder.<String, String>stream("lines").flatMapValues(line -> Arrays.asList(line.split(" "))).groupBy((key, word) -> word)
			.count(Materialized.<String, Long>as(Stores.inMemoryKeyValueStore("counts")).withKeySerde(Serdes.String()).withValueSerde(Serdes.Long()))
			.toStream().mapValues(n -> n.toString()).to("words");
		var config = new Properties();
		config.put("application.id", "counter");
		config.put("bootstrap.servers", args[0]);
		config.put("state.dir", args[1]);
		config.put("default.key.serde", Serdes.String().getClass());
		config.put("default.value.serde", Serdes.String().getClass());
		config.put("commit.interval.ms", "100");
		config.put("statestore.cache.max.bytes", "0");
		config.put("session.timeout.ms", "2000");
		config.put("heartbeat.interval.ms", "200");
		var app = new KafkaStreams(builder.build(), config);
		app.setStateListener((now, before) -> System.out.println(now));
		app.start();
		while (System.in.read() >= 0) {}
		app.close();
	}
}
