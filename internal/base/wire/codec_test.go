package wire

import (
	"cmp"
	"encoding/hex"
	"errors"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
)

// An everything has a value of each kind.
type everything struct {
	Low, High bool
	Small     int16
	Wide      int
	Name      string
	Data      []byte
	Numbers   []int32
	Names     []string
	ByName    map[string]int16
	Inner     *everything
	Marked    bool
}

func (m *everything) Layout(c *Codec) {
	c.Bits(&m.Low, &m.High)
	c.Int16(&m.Small)
	c.Check(m.Small >= 0, "sign")
	c.Int(&m.Wide)
	c.Text(&m.Name, 2)
	c.Blob(&m.Data, 2)
	c.Int32s(&m.Numbers, 2)
	if c.HasList(&m.Names) {
		c.Strings(&m.Names, 2, 2)
	}
	for name, n := range c.Map(&m.ByName, 2, 3, cmp.Compare[string]) {
		c.String(name, 1)
		c.Int16(n)
	}
	if c.HasValue(&m.Inner) {
		c.Nested(m.Inner)
	}
	c.Flag(1, &m.Marked)
}

func sampleOfEverything() everything {
	return everything{
		High: true, Small: 1, Wide: 2, Name: "n", Data: []byte{}, Numbers: []int32{3}, Names: []string{},
		ByName: map[string]int16{"b": 5, "a": 4}, Inner: &everything{Low: true, Marked: true},
	}
}

func TestLayoutDescribesBothDirections(t *testing.T) {
	m := sampleOfEverything()
	b := Encode(&m)
	inner := "01" + "0000" + "0000000000000000" + "000000000000" + "010101"
	want := "02" + "0001" + "0000000000000002" + "016e" + "01" + "0100000003" + "0100" + "02" + "01610004" + "01620005" + "01" + "15" + inner
	require.Equal(t, want, hex.EncodeToString(b))
	got, err := Decode[everything](b)
	require.NoError(t, err)
	require.Equal(t, m, got)
	for n := range b {
		_, err := Decode[everything](b[:n])
		require.ErrorIs(t, err, ErrMalformed, "cut to %d bytes", n)
	}
}

func TestLimitsAndChecksApplyOnlyToDecoding(t *testing.T) {
	for name, m := range map[string]everything{
		"check":  {Small: -1},
		"blob":   {Data: make([]byte, 3)},
		"list":   {Numbers: make([]int32, 3)},
		"string": {Names: []string{"abc"}},
		"map":    {ByName: map[string]int16{"a": 0, "b": 0, "c": 0}},
		"nested": {Inner: &everything{Small: -1}},
	} {
		_, err := Decode[everything](Encode(&m))
		require.ErrorIs(t, err, ErrMalformed, name)
	}
	b := Encode(new(everything))
	b[0] = 4
	_, err := Decode[everything](b)
	require.ErrorIs(t, err, ErrMalformed, "an unknown bit")
}

func TestTextIsTruncatedToItsLimit(t *testing.T) {
	got, err := Decode[everything](Encode(&everything{Name: "abc"}))
	require.NoError(t, err)
	require.Equal(t, "ab", got.Name)
}

func TestFailKeepsTheFirstError(t *testing.T) {
	first := errors.New("first")
	require.Equal(t, first, decodeWith(nil, func(c *Codec) {
		c.Fail(nil)
		c.Fail(first)
		c.Fail(errors.New("second"))
		c.Bool(new(bool))
	}))
}

func TestListReusesAndClearsItsMemory(t *testing.T) {
	type pair struct{ coded, other uint8 }
	memory := []pair{{1, 1}, {2, 2}}
	list := memory
	require.NoError(t, decodeWith([]byte{1, 7}, func(c *Codec) {
		for p := range c.List(&list, 2, 1) {
			c.Uint8(&p.coded)
		}
	}))
	require.Equal(t, []pair{{7, 0}}, list)
	require.Same(t, &memory[0], &list[0])
}

// The race detector reports an encoding that writes to the message.
func TestEncodingOnlyReads(t *testing.T) {
	m := sampleOfEverything()
	var encoders sync.WaitGroup
	for range 2 {
		encoders.Go(func() { Encode(&m) })
	}
	encoders.Wait()
	require.Equal(t, sampleOfEverything(), m)
}

func FuzzLayout(f *testing.F) {
	f.Add(Encode(new(sampleOfEverything())))
	f.Fuzz(func(t *testing.T, b []byte) {
		m, err := Decode[everything](b)
		if err != nil {
			require.ErrorIs(t, err, ErrMalformed)
			return
		}
		again, err := Decode[everything](Encode(&m))
		require.NoError(t, err)
		require.Equal(t, m, again)
	})
}
