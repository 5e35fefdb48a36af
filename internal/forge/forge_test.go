package forge

import (
	"flag"
	"fmt"
	"hash/fnv"
	"maps"
	"math/rand/v2"
	"os"
	"runtime"
	"slices"
	"strconv"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/internal/trials"
)

var (
	update = flag.Bool("update", false, "forge the runs of histories/corpus/runs anew")
	anew   = flag.Bool("record", false, "with -update: record those anew that are not forged")
)

// drawn is how many histories TestForgedAtRandom forges.
const drawn = 1000

// forgery is one forged history: everything about it follows from these.
type forgery struct {
	base string
	way  way
	seed uint64
	at   float64 // see forger
}

func (g *forgery) String() string {
	return fmt.Sprintf("%s %s %d %g", g.base, g.way.name, g.seed, g.at)
}

// forge makes the history of a forgery, and says what its verdict has to be; nil where the way does
// not fit.
func (g *forgery) forge(base *run) (*run, *answer, error) {
	h := fnv.New64a()
	fmt.Fprint(h, g.base, g.way.name)
	f := newForger(base, rand.New(rand.NewPCG(g.seed, h.Sum64())), g.at)
	want := g.way.forge(f)
	if want == nil {
		return nil, nil, nil
	}
	if g.at < 0 { // what does not matter does not matter here, too
		all := disguises()
		for range f.r.IntN(3) {
			all[f.r.IntN(len(all))].forge(f)
		}
	}
	forged, err := f.finish()
	return forged, want, err
}

// wrong says what is wrong with the verdict on a forged history; empty: nothing.
func (a *answer) wrong(base, got *verdict) string {
	switch {
	case a.same && (got.exit != base.exit || base.exit == 0 && len(got.permits) > 0):
		return fmt.Sprintf("want as recorded: %v; got %v", base, got)
	case !a.same && got.exit != a.exit, a.exit == 3 && !got.has(a.classes):
		return fmt.Sprintf("want exit %d %v; got %v", a.exit, a.classes, got)
	}
	return ""
}

// judgeAll judges forgeries side by side, and says of each that fits its run why the verdict is
// wrong; empty: it is right.
func judgeAll(t *testing.T, bases map[string]*run, all []forgery, say func(g *forgery, why string)) (judged int) {
	var (
		mu   sync.Mutex // guards judged, and calls of say
		next = make(chan *forgery)
		wg   sync.WaitGroup
	)
	for range runtime.GOMAXPROCS(0) {
		to := t.TempDir()
		wg.Go(func() {
			for g := range next {
				why, ok := g.judge(bases[g.base], to)
				mu.Lock()
				if ok {
					judged++
					say(g, why)
				}
				mu.Unlock()
			}
		})
	}
	for i := range all {
		next <- &all[i]
	}
	close(next)
	wg.Wait()
	return judged
}

// judge forges and judges, and says what is wrong; not ok: the way does not fit.
func (g *forgery) judge(base *run, to string) (why string, ok bool) {
	forged, want, err := g.forge(base)
	if err != nil {
		return err.Error(), true
	}
	if want == nil {
		return "", false
	}
	if err := forged.save(to); err != nil {
		return err.Error(), true
	}
	got, err := judge(to)
	if err != nil {
		return err.Error(), true
	}
	return want.wrong(base.was, got), true
}

// bases loads the recorded runs of a table.
func bases(t *testing.T, table []row) map[string]*run {
	all := make(map[string]*run)
	for _, r := range table {
		if !r.recorded() {
			continue
		}
		b := load(t, r.name)
		var err error
		b.was, err = judge(dir(r.name))
		require.NoError(t, err)
		all[r.name] = b
	}
	return all
}

// everywhere are forgeries of every run in each of some ways, by turns at the first, a middle and
// the last message.
func everywhere(runs map[string]*run, ways []way) (all []forgery) {
	places := []float64{0, 0.5, 1}
	for i, base := range slices.Sorted(maps.Keys(runs)) {
		for k, w := range ways {
			all = append(all, forgery{base, w, uint64(i), places[(i+k)%len(places)]})
		}
	}
	return all
}

// anywhere are n forgeries drawn from a seed.
func anywhere(runs map[string]*run, ways []way, n int, seed uint64) (all []forgery) {
	r, names := rand.New(rand.NewPCG(seed, 0)), slices.Sorted(maps.Keys(runs))
	for range n {
		all = append(all, forgery{names[r.IntN(len(names))], ways[r.IntN(len(ways))], r.Uint64N(1e6), -1})
	}
	return all
}

// Every way to forge, in every recorded run that it fits: the verdict is what the forger knows that
// it must be.
func TestForged(t *testing.T) {
	trials.Integration(t, "long sweep")
	runs := bases(t, rows(t, "runs.tsv"))
	fits := make(map[string]bool)
	n := judgeAll(t, runs, everywhere(runs, ways()), func(g *forgery, why string) {
		fits[g.way.name] = true
		if why != "" {
			t.Errorf("%s: %s", g, why)
		}
	})
	for _, w := range ways() {
		require.True(t, fits[w.name], "%s fits no run", w.name)
	}
	t.Logf("%d forged histories", n)
}

// What is drawn finds more than what is listed: ASSAY_FORGE=N forges N histories, and
// ASSAY_FORGE_SEED=S others.
func TestForgedAtRandom(t *testing.T) {
	number := func(env string, n int) int {
		if s := os.Getenv(env); s != "" {
			var err error
			n, err = strconv.Atoi(s)
			require.NoError(t, err)
		}
		return n
	}
	runs := bases(t, rows(t, "runs.tsv"))
	all := anywhere(runs, ways(), number("ASSAY_FORGE", trials.Size(100, drawn)), uint64(number("ASSAY_FORGE_SEED", 1)))
	judgeAll(t, runs, all, func(g *forgery, why string) {
		if why != "" {
			t.Errorf("%s: %s", g, why)
		}
	})
}
