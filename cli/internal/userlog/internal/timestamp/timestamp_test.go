package timestamp

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestParseSupportedFormats(t *testing.T) {
	want := time.Date(2026, 3, 14, 13, 3, 7, 0, time.UTC)
	for fraction, inputs := range map[time.Duration][]string{
		0: {
			"2026-03-14T13:03:07Z", "2026-03-14 14:03:07", "2026-03-14T18:33:07+05:30", "2026-03-14 08:03:07 -0500", "2026/03/14 14:03:07",
			"14.03.2026 14:03:07", "14/03/2026 14:03:07", "3/14/26 2:03:07 PM", "Sat, 14 Mar 2026 13:03:07 GMT", "Sat Mar 14 14:03:07 CET 2026",
			"14/Mar/2026:13:03:07 +0000", "Mar 14 14:03:07", "14:03:07", "20260314T130307Z", "20260314140307", "1773493387", "1.773493387e+09",
			"2026-03-14T14:03:07+01:00[Europe/Berlin]", "Sat Mar 14 2026 14:03:07 GMT+0100 (Central European Standard Time)", "2026年3月14日 14:03:07",
			"March 14th 2026, 14:03:07", "46095.585497685", "2026-03-14 13:03:07+00", "[2026-03-14 14:03:07]",
		},
		250 * time.Millisecond: {
			"2026-03-14 14:03:07,250", "1773493387250", "1773493387250000", "1773493387250000000", "1773493387.25", "Mar 14, 2026 @ 14:03:07.250",
			"2026-03-14 14:03:07.25 +0100 CET m=+0.5",
		},
	} {
		for _, text := range inputs {
			p := Parser{Zone: time.FixedZone("", 3600), DefaultDate: want}
			for range 2 { // the second call may use the cache
				got, err := p.Parse([]byte(text))
				require.NoError(t, err, text)
				require.Equal(t, want.Add(fraction), time.Unix(0, got).UTC(), text)
			}
		}
	}
}

func TestParseRejectsAmbiguousOrInvalidText(t *testing.T) {
	for text, want := range map[string]error{
		"01/02/2026 14:03": ErrAmbiguousDate, "2026-03-14 14:03:07 CST": ErrAmbiguousZone, "2026-02-30 14:03:07": ErrNotTimestamp, "25:00": ErrNotTimestamp,
		"4711": ErrNotTimestamp, "order-1": ErrNotTimestamp, "": ErrNotTimestamp, "12.5": ErrNotTimestamp, "99999999999999999999999": ErrNotTimestamp,
	} {
		_, err := new(Parser).Parse([]byte(text))
		require.ErrorIs(t, err, want, text)
	}
}

func TestParserKeepsStateBetweenLines(t *testing.T) {
	for _, c := range []struct {
		first, second string
		gap           time.Duration
	}{
		{"23:59:59", "00:00:01", 2 * time.Second},
		{"31/01/2026 00:00", "01/02/2026 00:00", 24 * time.Hour},
		{"2026-03-14T13:03:07Z", "2026-03-14T13:03:09.5Z", 2500 * time.Millisecond},
		{"2026-03-14T13:03:07+01:00", "2026-03-14T13:03:07Z", time.Hour},
	} {
		p := Parser{Zone: time.UTC, DefaultDate: time.Unix(1773493387, 0)}
		a, err := p.Parse([]byte(c.first))
		require.NoError(t, err)
		b, err := p.Parse([]byte(c.second))
		require.NoError(t, err)
		require.Equal(t, c.gap, time.Duration(b-a), c.second)
	}
}

func TestPrefixLen(t *testing.T) {
	for _, c := range [][2]string{
		{"2026-03-14 14:03:07,250", " INFO sent"}, {"[2026-03-14 14:03:07]", " 4711"}, {"14:03:07", " 4711 ok"}, {"Mar 14 14:03:07", " host"},
		{"Sat Mar 14 14:03:07 UTC 2026", " restart"}, {"2026-03-14T14:03:07Z", " SENT 12"}, {"3/14/26 2:03:07 PM", " 17"},
		{"2026-03-14 14:03:07 +0100", " - sent"}, {"14:03:07", " PUT 1"}, {"", "orders 0:15 x"}, {"", "Partition:0"}, {"14:03", ""},
	} {
		require.Equal(t, len(c[0]), PrefixLen([]byte(c[0]+c[1])), c)
	}
}

// No input causes a panic.
func FuzzParse(f *testing.F) {
	f.Add("Sat Mar 14 14:03:07.5 CET 2026")
	f.Add("2026-03-14T18:33:07+05:30")
	f.Fuzz(func(t *testing.T, text string) {
		p := Parser{Zone: time.UTC}
		_, _ = p.Parse([]byte(text))
		require.LessOrEqual(t, PrefixLen([]byte(text)), len(text))
	})
}
