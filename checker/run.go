package checker

import (
	"context"
	"fmt"
	"iter"
	"runtime"
	"runtime/debug"
	"slices"
	"sync"
	"time"

	"github.com/assay-project/assay/histories"
)

// Named is the result of one Checker, with its name and the time that it took.
type Named struct {
	Name   string        `json:"name"`
	Took   time.Duration `json:"took_ns"`
	Result Result        `json:"result"`
}

// Report has the results of several checkers.
type Report struct {
	// Verdict is the worst verdict. Without any checker it is Unknown.
	Verdict Verdict `json:"verdict"`
	Results []Named `json:"results"`
}

// Run calls the checkers in parallel, and combines their verdicts with Worse. If a checker panics,
// its verdict is Unknown, with the panic as the reason. After the end of ctx, the remaining
// checkers are not called, and are Unknown.
func Run(ctx context.Context, h histories.Reader, checkers ...Checker) Report {
	return RunWithProgress(ctx, h, nil, checkers)
}

// RunWithProgress is like Run, and calls progress each time a checker finishes, never concurrently.
// progress may be nil.
func RunWithProgress(ctx context.Context, h histories.Reader, progress func(done, total int), checkers []Checker) Report {
	if len(checkers) == 0 {
		return Report{}
	}
	rep := Report{Verdict: Valid, Results: make([]Named, len(checkers))}
	var (
		wg   sync.WaitGroup
		mu   sync.Mutex // guards rep and done
		done int
	)
	slots := make(chan struct{}, runtime.GOMAXPROCS(0)) // more concurrency would only use more memory
	for i := range checkers {
		// The fast checkers come first, so that a slow one cannot use up their time. The last
		// checker is the slowest, and starts immediately if that leaves a CPU for the others.
		if cap(slots) > 1 {
			i = (i + len(checkers) - 1) % len(checkers)
		}
		slots <- struct{}{}
		wg.Go(func() {
			start := time.Now()
			res := checkSafely(ctx, h, checkers[i])
			named := Named{Name: checkers[i].Name(), Took: time.Since(start), Result: res}
			<-slots
			mu.Lock()
			defer mu.Unlock()
			rep.Results[i], rep.Verdict = named, Worse(rep.Verdict, res.Verdict)
			done++
			if progress != nil {
				progress(done, len(checkers))
			}
		})
	}
	wg.Wait()
	return rep
}

// checkSafely calls one checker, recovers from a panic, and normalizes the result: a result with
// anomalies is Invalid, an Invalid result has anomalies, and an Unknown result has a reason.
func checkSafely(ctx context.Context, h histories.Reader, c Checker) (res Result) {
	defer func() {
		if p := recover(); p != nil {
			res = Result{Reason: fmt.Sprintf("checker crashed: %v\n%s", p, debug.Stack())}
		}
	}()
	if ctx.Err() != nil {
		return Result{Reason: "timed out before the check started"}
	}
	res = c.Check(ctx, h)
	res.Anomalies = append(slices.Clip(res.Anomalies), unlistedAnomalies(c.Name(), &res)...)
	if len(res.Anomalies) > 0 {
		res.Verdict = Invalid
	}
	if res.Verdict == Unknown && res.Reason == "" {
		res.Reason = "inconclusive"
	}
	return res
}

// unlistedAnomalies returns one anomaly for each class that a result counts without listing any. If
// an Invalid result neither counts nor lists anomalies, it returns one of the class Invariant.
func unlistedAnomalies(name string, res *Result) (all []Anomaly) {
	add := func(class Class, explanation string) {
		all = append(all, Anomaly{Class: class, Kind: Unlisted, Part: -1, Witnesses: []int64{}, Explanation: explanation})
	}
	for _, row := range classTable {
		class := row.class
		count := int(res.Figures[string(class)])
		isByDesign := slices.ContainsFunc(res.ByDesign, func(e Examples) bool { return e.First.Class == class })
		if count > 0 && !isByDesign && !slices.ContainsFunc(res.Anomalies, func(a Anomaly) bool { return a.Class == class }) {
			add(class, fmt.Sprintf("the %s checker counted %d %s, but listed none", name, count, class))
		}
	}
	if res.Verdict == Invalid && len(res.Anomalies)+len(all) == 0 {
		add(Invariant, fmt.Sprintf("the %s checker found the history invalid, but listed no anomaly", name))
	}
	return all
}

// Anomalies returns all anomalies, in the order of the checkers.
func (r *Report) Anomalies() []Anomaly {
	var all []Anomaly
	for i := range r.Results {
		all = append(all, r.Results[i].Result.Anomalies...)
	}
	return all
}

// All iterates over the anomalies without copying them.
func (r *Report) All() iter.Seq[*Anomaly] {
	return func(yield func(*Anomaly) bool) {
		for i := range r.Results {
			for n := range r.Results[i].Result.Anomalies {
				if !yield(&r.Results[i].Result.Anomalies[n]) {
					return
				}
			}
		}
	}
}

// Reasons returns why checkers are Unknown, each as "name: reason".
func (r *Report) Reasons() []string {
	var all []string
	for i := range r.Results {
		if n := &r.Results[i]; n.Result.Verdict == Unknown {
			all = append(all, n.Name+": "+n.Result.Reason)
		}
	}
	return all
}

// Count returns the number of anomalies of a class. It includes those that a checker counts in
// Figures but does not list.
func (r *Report) Count(c Class) int {
	total := 0
	for i := range r.Results {
		res, n := &r.Results[i].Result, 0
		for j := range res.Anomalies {
			if res.Anomalies[j].Class == c {
				n++
			}
		}
		total += max(n, int(res.Figures[string(c)]))
	}
	return total
}
