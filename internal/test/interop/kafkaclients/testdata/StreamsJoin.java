import java.util.Properties;
import java.util.concurrent.atomic.AtomicLong;
import java.util.concurrent.locks.LockSupport;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;

/**
 * Joins the stream "orders" with the table "prices", while it slowly reads "backlog". For each order, it writes "FOUND N" to
 * "priced": whether the key had a price, and how many records of the backlog it had read. It has the default settings, and runs
 * until standard input is closed.
 */
class StreamsJoin {
	public static void main(String[] args) throws Exception {
		var backlogRead = new AtomicLong();
		var builder = new StreamsBuilder();
		builder.stream("backlog").foreach((key, value) -> {
			backlogRead.incrementAndGet();
			LockSupport.parkNanos(200_000);
		});
		builder.stream("orders").leftJoin(builder.table("prices"), (order, price) -> (price != null) + " " + backlogRead).to("priced");
		var config = new Properties();
		config.put("application.id", "join");
		config.put("bootstrap.servers", args[0]);
		config.put("state.dir", args[1]);
		config.put("default.key.serde", Serdes.String().getClass());
		config.put("default.value.serde", Serdes.String().getClass());
		var app = new KafkaStreams(builder.build(), config);
		app.setStateListener((now, before) -> System.out.println(now));
		app.start();
		while (System.in.read() >= 0) {}
		app.close();
	}
}
