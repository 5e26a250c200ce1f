import java.util.List;
import java.util.Properties;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.KeyValue;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.kstream.Materialized;
import org.apache.kafka.streams.state.Stores;

/**
 * Splits each record "FROM TO AMOUNT" of topic "transfers" into one for "debits" and one for "credits", and adds these up in
 * "balances". It runs until standard input is closed. It has no exception handler, so any error that Streams cannot handle stops it.
 */
class StreamsBank {
	public static void main(String[] args) throws Exception {
		var builder = new StreamsBuilder();
		var transfers = builder.<String, String>stream("transfers").mapValues(line -> line.split(" "));
		transfers.map((id, t) -> KeyValue.pair(t[0], "-" + t[2])).to("debits");
		transfers.map((id, t) -> KeyValue.pair(t[1], t[2])).to("credits");
		builder.<String, String>stream(List.of("debits", "credits")).groupByKey()
			.reduce((sum, amount) -> Long.toString(Long.parseLong(sum) + Long.parseLong(amount)), Materialized.as(Stores.inMemoryKeyValueStore("accounts")))
			.toStream().to("balances");
		var config = new Properties();
		config.put("application.id", "bank");
		config.put("bootstrap.servers", args[0]);
		config.put("state.dir", args[1]);
		config.put("processing.guarantee", "exactly_once_v2");
		config.put("default.key.serde", Serdes.String().getClass());
		config.put("default.value.serde", Serdes.String().getClass());
		config.put("statestore.cache.max.bytes", "0");
		config.put("transaction.timeout.ms", "3000");
		config.put("session.timeout.ms", "2000");
		config.put("heartbeat.interval.ms", "200");
		var app = new KafkaStreams(builder.build(), config);
		app.setStateListener((now, before) -> {
			System.out.println(now);
			if (now == KafkaStreams.State.ERROR) {
				Runtime.getRuntime().halt(1);
			}
		});
		app.start();
		while (System.in.read() >= 0) {}
		app.close();
	}
}
