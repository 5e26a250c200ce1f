package handle_test

import (
	"context"
	"fmt"
	"log"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/handle"
)

// A mux is a Func, so this example calls it without a broker. A service passes mux.Handle to Run, with
// mux.Topics() as Config.Topics.
func ExampleMux() {
	type payment struct{ Cents int }
	mux, err := handle.NewMux(
		handle.Route{Topic: "orders.*", Header: "type", Value: "placed", Func: func(_ context.Context, rec samsa.Record) error {
			fmt.Printf("%s: an order for %s\n", rec.Topic, rec.Value)
			return nil
		}},
		handle.Route{Topic: "payments", Func: handle.Typed(samsa.JSON[payment]("payments"), func(_ context.Context, p payment) error {
			fmt.Println("a payment of", p.Cents)
			return nil
		})},
	)
	if err != nil {
		log.Fatal(err)
	}
	for _, rec := range []samsa.Record{
		{Topic: "orders.eu", Headers: []samsa.Header{{Key: "type", Value: []byte("placed")}}, Value: []byte("tea")},
		{Topic: "payments", Value: []byte(`{"Cents": 350}`)},
		{Topic: "orders.eu", Headers: []samsa.Header{{Key: "type", Value: []byte("returned")}}},
	} {
		if err := mux.Handle(context.Background(), rec); err != nil {
			fmt.Println(err)
		}
	}
	// Output:
	// orders.eu: an order for tea
	// a payment of 350
	// handle: no route for topic "orders.eu" with type="returned"; add one to the mux
}
