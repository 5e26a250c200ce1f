import java.time.Duration;
import java.util.Properties;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.KeyValue;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.kstream.JoinWindows;
import org.apache.kafka.streams.kstream.KStream;
import org.apache.kafka.streams.kstream.KTable;
import org.apache.kafka.streams.kstream.Materialized;
import org.apache.kafka.streams.kstream.TimeWindows;
import org.apache.kafka.streams.state.Stores;

/**
 * Runs three time-based operations on the topic "orders", whose values are products, until standard input is closed:
 * an hourly count per product into "hourly", a windowed join with "payments" into "paid", and a lookup in the
 * versioned table "prices" into "priced".
 */
class StreamsHistory {
	public static void main(String[] args) throws Exception {
		var builder = new StreamsBuilder();
		KStream<String, String> orders = builder.stream("orders");
		KStream<String, String> byProduct = orders.map((order, product) -> KeyValue.pair(product, order)).repartition();
		byProduct.groupByKey().windowedBy(TimeWindows.ofSizeAndGrace(Duration.ofHours(1), Duration.ofDays(1))).count().toStream()
			.map((window, n) -> KeyValue.pair(window.key() + "@" + window.window().start(), n.toString())).to("hourly");
		orders.join(builder.<String, String>stream("payments"), (product, payment) -> payment,
			JoinWindows.ofTimeDifferenceAndGrace(Duration.ofMinutes(1), Duration.ofDays(1))).to("paid");
		KTable<String, String> prices = builder.table("prices", Materialized.as(Stores.persistentVersionedKeyValueStore("prices", Duration.ofDays(30))));
		byProduct.join(prices, (order, price) -> KeyValue.pair(order, price)).map((product, priced) -> priced).to("priced");

		var config = new Properties();
		config.put("application.id", "history");
		config.put("bootstrap.servers", args[0]);
		config.put("state.dir", args[1]);
		config.put("default.key.serde", Serdes.String().getClass());
		config.put("default.value.serde", Serdes.String().getClass());
		config.put("commit.interval.ms", "100");
		config.put("statestore.cache.max.bytes", "0");
		config.put("session.timeout.ms", "6000");
		var app = new KafkaStreams(builder.build(), config);
		app.setStateListener((now, before) -> System.out.println(now));
		app.start();
		while (System.in.read() >= 0) {}
		app.close();
	}
}
