package steplearn

import (
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/records/disktrace"
)

// runOfSteps returns a run without faults, with a step each second. Its load begins after the first atStart.
func runOfSteps(atStart int, steps ...string) *recorded.Run {
	run, disk := recorded.Of(histories.History{}), &disktrace.Disk{Node: "n1"}
	run.LoadFrom, run.LoadTo = int64(atStart)*int64(time.Second), int64(time.Hour)
	for i, text := range steps {
		op, file, _ := strings.Cut(text, "=")
		kind := disktrace.Step{Op: disktrace.Op(op), Path: file}.Kind()
		disk.Steps = append(disk.Steps, disktrace.Occurrence{Kind: kind, Path: file, At: int64(i) * int64(time.Second)})
	}
	disktrace.Attach(run, &disktrace.Trace{Disks: []*disktrace.Disk{disk}})
	return run
}

func randomText(rng *rand.Rand, alphabet string, length int) string {
	text := make([]byte, length)
	for i := range text {
		text[i] = alphabet[rng.IntN(len(alphabet))]
	}
	return string(text)
}

func pythonName(rng *rand.Rand) string {
	return "tmp" + randomText(rng, "abcdefghijklmnopqrstuvwxyz0123456789_", 8)
}

func TestGeneratedNamesAreOneKind(t *testing.T) {
	const base32 = "0123456789ABCDEFGHJKMNPQRSTVWXYZ"
	millis := int64(1.8e12)
	for name, c := range map[string]struct {
		generate func(*rand.Rand) string
		want     string
	}{
		"a counter": {func(rng *rand.Rand) string { return fmt.Sprint(rng.Int(), ".tmp") }, "N.tmp"},
		"Python":    {pythonName, "tmp*"},
		"a ULID":    {func(rng *rand.Rand) string { return "01JH3ZK" + randomText(rng, base32, 19) }, "?????*"},
		"base 36":   {func(rng *rand.Rand) string { return "snap-" + strconv.FormatUint(rng.Uint64(), 36) + ".tmp" }, "snap-*.tmp"},
		"a process ID": {func(rng *rand.Rand) string {
			return fmt.Sprintf("new.%d.%s", millis/1e9, randomText(rng, base32, 12))
		}, "new.N.*"},
		"a timestamp in base 36": {func(rng *rand.Rand) string {
			millis += rng.Int64N(1e6)
			return strconv.FormatInt(millis, 36) + ".seg"
		}, "*.seg"},
		"a directory": {func(rng *rand.Rand) string { return pythonName(rng) + "/data" }, "tmp*/data"},
	} {
		t.Run(name, func(t *testing.T) {
			for seed := range uint64(5) {
				var l Learner
				rng := rand.New(rand.NewPCG(seed, 0))
				next := func() *recorded.Run {
					millis += 1e10
					steps := []string{"create=parts/base"}
					for range 12 {
						file := "parts/" + c.generate(rng)
						dir, _, _ := strings.Cut(file, "/data")
						steps = append(steps, "create="+dir, "sync="+file, "sync=parts/base")
					}
					return runOfSteps(1, steps...)
				}
				dir, _, _ := strings.Cut(c.want, "/data")
				require.ElementsMatch(t, []string{"crash@create=parts/" + dir, "crash@sync=parts/" + c.want, "crash@sync=parts/base"}, learn(&l, next()))
				require.Equal(t, []string{"crash@first-start@create=parts/base"}, learn(&l, next()))
				require.Empty(t, learn(&l, next()))
			}
		})
	}
}

func TestFixedNamesKeepTheirKinds(t *testing.T) {
	var l Learner
	var start, load, want []string
	for _, file := range []string{"meta", "vote", "index", "state", "terms"} {
		start = append(start, "create="+file)
		load = append(load, "create="+file+".tmp", "create="+file+".tmp", "write="+file)
		want = append(want, "crash@create="+file+".tmp", "crash@write="+file)
	}
	run := runOfSteps(len(start), append(start, load...)...)
	require.ElementsMatch(t, want, learn(&l, run))
	require.Len(t, learn(&l, run), len(start), "those of the first start")
	require.Empty(t, learn(&l, run))
}

func TestRareFileGetsItsOtherEpisodesWhenItRecurs(t *testing.T) {
	var l Learner
	require.Equal(t, []string{"crash@create=snap.tmp"}, learn(&l, runOfSteps(0, "create=snap.tmp", "sync=snap.tmp", "rename=snap.tmp")))
	require.ElementsMatch(t, []string{"crash@sync=snap.tmp", "crash@rename=snap.tmp"}, learn(&l, runOfSteps(0, "create=snap.tmp")))
}

func TestSeriesEndsIfNamesHaveNoPattern(t *testing.T) {
	var l Learner
	var episodes []string
	for i := range 20 {
		file := strings.Repeat("xy", i+1)
		episodes = append(episodes, learn(&l, runOfSteps(0, "create="+file, "write="+file, "delete="+file))...)
	}
	require.Len(t, episodes, maxProbes)
}

func TestPatternIsLearnedAcrossRuns(t *testing.T) {
	var l Learner
	var episodes []string
	rng := rand.New(rand.NewPCG(1, 0))
	for range minNames {
		file := pythonName(rng) + ".snap"
		episodes = learn(&l, runOfSteps(0, "create="+file, "rename="+file))
	}
	require.ElementsMatch(t, []string{"crash@create=tmp*.snap", "crash@rename=tmp*.snap"}, episodes)
}
