package impossible_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/impossible"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/histories/histtest"
)

// Each run has a fault from 1 s to 5 s, and a load until 30 s. n1 and n2 both acknowledge from 2 s on.
func TestASplitBrainMustEndAfterItsFault(t *testing.T) {
	for _, c := range []struct {
		until, load time.Duration
		want        checker.Verdict
	}{{6 * time.Second, 30 * time.Second, checker.Valid}, {20 * time.Second, 30 * time.Second, checker.Invalid}, {7 * time.Second, 7 * time.Second, checker.Unknown}} {
		b := histtest.New()
		b.Did(histories.NewNote(histories.NoteRejectedWrite, "n2"))
		for i, at := 0, time.Duration(0); at < c.load; i, at = i+1, at+100*time.Millisecond {
			switch b.At(at); at {
			case time.Second:
				b.Inject("partition", "n1")
			case 5 * time.Second:
				b.Heal("partition", "n1")
			}
			node := "n1"
			if i%2 == 1 && 2*time.Second < at && at < c.until {
				node = "n2"
			}
			b.Enqueue(i%2, int64(i+1)).On(node).Done()
		}
		require.Equal(t, c.want, checker.Run(t.Context(), b.History(), impossible.Checker{}).Verdict, c)
	}
}

func TestFollowersThatForwardWritesAreNoSplitBrain(t *testing.T) {
	b := histtest.New()
	b.Put(0, 1, 1).On("n1").Done()
	b.Put(3, 1, 2).On("n1").Done()
	b.At(50*time.Millisecond).Inject("kill", "n3")
	b.At(2*time.Second).Heal("kill", "n3")
	for i := range 280 {
		b.At(time.Duration(21+i)*100*time.Millisecond).Put(i%2, 1, int64(10+i)).On([]string{"n1", "n2"}[i%2]).Done()
	}
	require.Equal(t, checker.Valid, checker.Run(t.Context(), b.History(), impossible.Checker{}).Verdict)
}
