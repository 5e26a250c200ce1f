package service

import (
	"context"
	"encoding/json"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/samsatest"
)

type (
	olderInvoices struct{ Open []struct{ Number int } }
	paidInvoice   struct {
		Number int
		Paid   bool
	}
	newerInvoices struct{ Open []paidInvoice }
)

func TestOlderBuildLeavesAChangedListElementToTheNewerOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := samsatest.Setup(t)
		newer := func(_ context.Context, command string, s *newerInvoices) error {
			s.Open = []paidInvoice{{Number: len(command), Paid: command == "ann"}}
			return nil
		}
		runBuild(t, c, StructState[newerInvoices]("totals"), newer, "ann")

		f := openFixture(t, Config{Client: c.Client()})
		HandleState(f.App, "sum", commands, StructState[olderInvoices]("totals"), func(_ context.Context, command string, s *olderInvoices) error {
			s.Open[0].Number = len(command)
			return nil
		})
		stop := c.Go(t, f.Run)
		require.NoError(t, commands.Send(t.Context(), f.App, "ann:next"))
		c.Advance(t, 5*time.Second)
		stop()
		require.Contains(t, f.logged(), "lacks its field Open.*.Paid")

		f = openFixture(t, Config{Client: c.Client()})
		HandleState(f.App, "sum", commands, StructState[newerInvoices]("totals"), newer)
		c.Go(t, f.Run)
		c.Advance(t, time.Minute)
		want := []string{`{"Open":[{"Number":3,"Paid":true}]}`, `{"Open":[{"Number":8,"Paid":false}]}`}
		require.Equal(t, want, storedValues(t, c, "ann"))
	})
}

func TestMergeIsSkippedWhereItDoesNotFitTheCodec(t *testing.T) {
	type item struct{ Name, Note string }
	type stock struct {
		Count int
		Items []item
	}
	type storedItem struct {
		Name   string
		Remark string `json:"remark"`
	}
	type storedStock struct {
		Count   int `json:"n,omitempty"`
		Items   []storedItem
		Written time.Time
	}
	for name, update := range map[string]func(*stock, int){
		"a cleared field":   func(s *stock, by int) { s.Count += by },
		"a changed element": func(s *stock, by int) { s.Items = []item{{Name: string(rune('m' + by)), Note: "note"}} },
	} {
		synctest.Test(t, func(t *testing.T) {
			state := JSONState[stock]("totals")
			state.Codec.Encode = func(s stock) ([]byte, error) {
				stored := storedStock{Count: s.Count, Written: time.Now()}
				for _, it := range s.Items {
					stored.Items = append(stored.Items, storedItem{it.Name, it.Note})
				}
				return json.Marshal(stored)
			}
			state.Codec.Decode = func(b []byte) (stock, error) {
				var stored storedStock
				err := json.Unmarshal(b, &stored)
				s := stock{Count: stored.Count}
				for _, it := range stored.Items {
					s.Items = append(s.Items, item{it.Name, it.Remark})
				}
				return s, err
			}
			c := samsatest.Setup(t)
			var want stock
			for _, by := range []int{3, -3} {
				update(&want, by)
				log := runBuild(t, c, state, func(_ context.Context, _ string, s *stock) error {
					update(s, by)
					return nil
				}, "ann")
				require.NotContains(t, log, "WARN", name)
				time.Sleep(time.Second)
			}
			got, err := state.Codec.Decode([]byte(storedValues(t, c, "ann")[1]))
			require.NoError(t, err)
			require.Equal(t, want, got, name)
		})
	}
}
