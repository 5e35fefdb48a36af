package invariants_test

import (
	"cmp"
	"fmt"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/invariants"
	"github.com/assay-project/assay/histories"
)

// stories runs the stories of a file in testdata as subtests. A story tells what the nodes did, and
// what the rules have to say about it:
//
//	== the name of the story       # a comment
//	with 1s                        the argument of check
//	batch 3 2 n1 n2                a verb with its arguments: see the method verbs of the forger
//	n2 recorded epoch=4 joining    an event with its fields; end=n1 and chain=n1 are of n1's log
//	want TEXT                      the next anomaly has this text, and there are no others
//	among TEXT                     some anomaly has this text
//	allows TEXT                    the first allowed loss has this reason; "nothing": there is none
//
// Without want and among, the verdict is valid. A story with lines that begin with - or + runs
// twice: once without the + lines, and once without the - lines.
func stories[F teller](t *testing.T, name string, begin func() F, check func(f F, with string) checker.Result) {
	file, err := os.ReadFile("testdata/" + name + ".txt")
	require.NoError(t, err)
	all := strings.Split(string(file), "\n== ")[1:]
	require.NotEmpty(t, all)
	for _, story := range all {
		title, lines, _ := strings.Cut(story, "\n")
		signs := []string{"-"}
		if strings.Contains(lines, "\n- ") {
			signs = append(signs, "+")
		}
		t.Run(title, func(t *testing.T) {
			for _, sign := range signs {
				f := begin()
				said := tell(t, f, lines, sign)
				res := check(f, strings.Join(said["with"], ""))
				compare(t, said["want"], said["among"], res)
				for _, why := range said["allows"] {
					verdict{allowed: strings.TrimPrefix(why, "nothing")}.require(t, res)
				}
			}
		})
	}
}

// teller is a forger for stories.
type teller interface {
	verbs() map[string]any
	event(t *testing.T, node, kind string, fields []string)
}

// tell has f do what the lines say. It returns the texts of with, want and among.
func tell(t *testing.T, f teller, lines, sign string) map[string][]string {
	said := make(map[string][]string)
	for line := range strings.Lines(lines) {
		line, _, _ = strings.Cut(strings.TrimPrefix(line, sign), "#")
		verb, rest, _ := strings.Cut(strings.TrimSpace(line), " ")
		switch words := strings.Fields(rest); verb {
		case "", "-", "+":
		case "with", "want", "among", "allows":
			said[verb] = append(said[verb], rest)
		case "n1", "n2", "n3", "n4":
			f.event(t, verb, words[0], words[1:])
		default:
			require.Contains(t, f.verbs(), verb)
			do := reflect.ValueOf(f.verbs()[verb])
			args := make([]reflect.Value, len(words))
			for i, word := range words {
				of := do.Type().In(min(i, do.Type().NumIn()-1))
				if of.Kind() == reflect.Slice { // the variadic parameter
					of = of.Elem()
				}
				args[i] = parse(t, word, of)
			}
			do.Call(args)
		}
	}
	return said
}

func compare(t *testing.T, want, among []string, res checker.Result) {
	var got []string
	for _, a := range res.Anomalies {
		require.Equal(t, checker.Invariant, a.Class)
		got = append(got, a.Explanation)
	}
	require.Equal(t, len(want)+len(among) == 0, res.Verdict == checker.Valid, "%q %s", got, res.Reason)
	for _, text := range among {
		require.Contains(t, strings.Join(got, "\n"), text)
	}
	if among == nil {
		require.Len(t, got, len(want))
	}
	for i, text := range want {
		require.Contains(t, got[i], text)
	}
}

// parse reads a word as a value of a type.
func parse(t *testing.T, word string, of reflect.Type) reflect.Value {
	v := reflect.New(of)
	_, err := fmt.Sscan(word, v.Interface())
	if d, ok := v.Interface().(*time.Duration); ok {
		*d, err = time.ParseDuration(word)
	}
	require.NoError(t, err, word)
	return v.Elem()
}

// event adds an event. A field without a value is true.
func (f *forger) event(t *testing.T, node, kind string, fields []string) {
	var e histories.NodeEvent
	for ; e.Kind.String() != kind; e.Kind++ {
		require.Less(t, e.Kind, histories.NodeShows, "unknown event %q", kind)
	}
	for _, field := range fields {
		name, value, _ := strings.Cut(field, "=")
		to := reflect.ValueOf(&e).Elem().FieldByNameFunc(func(s string) bool { return strings.EqualFold(s, name) })
		switch {
		case name == "chain":
			e.Chain = f.chain(value)
		case name == "end" && value[0] == 'n':
			e.End = f.end(value)
		default:
			to.Set(parse(t, cmp.Or(value, "true"), to.Type()))
		}
	}
	if e.Kind == histories.NodeAppended {
		f.entry(node, e)
	} else {
		f.add(node, e)
	}
}

// verbs are what a story can have the forger do.
func (f *forger) verbs() map[string]any {
	return map[string]any{
		"wait": func(d time.Duration) { f.now += int64(d) },
		// Logs.
		"append": f.append, "batch": f.batch, "flush": f.flush, "commit": f.commit, "cut": f.cut,
		"reopen": f.reopen, "topic": f.topic,
		"copy": func(to, from string, entries int) { f.logs[to] = slices.Clone(f.logs[from][:entries]) },
		// Leaders.
		"lead": f.lead, "led": f.led, "vote": f.vote, "change": f.change, "record": f.record,
		"refuse": f.refuse, "halfway": f.halfway,
		"promoted":    func(epoch int64, node string) { f.promoted(epoch, true, node) },
		"forced":      func(epoch int64, node string) { f.promoted(epoch, false, node) },
		"forced-to":   func(epoch int64, node string, answered ...string) { f.forced(epoch, node, true, answered...) },
		"forced-best": func(epoch int64, node string, answered ...string) { f.forced(epoch, node, false, answered...) },
		// Faults.
		"kill":      func(nodes ...string) { f.healed(histories.HarmNone, nodes...); f.ops[len(f.ops)-2].Fault = "kill" },
		"freeze":    f.freeze,
		"lose-file": func(node string) { f.healed(histories.HarmBits, node); f.ops[len(f.ops)-2].Fault = "corrupt:one/state" },
		"restore": func(node string) {
			f.strike(histories.HarmBits, node)
			f.ops[len(f.ops)-1].Fault = "corrupt:one/backup"
		},
		"down":      func(node string) { f.strike(histories.HarmNone, node); f.ops[len(f.ops)-1].Fault = "kill" },
		"paused":    func(node string) { f.healed(histories.HarmNone, node); f.ops[len(f.ops)-2].Fault = "pause" },
		"promoting": func() { f.strike(histories.HarmLeadership); f.ops[len(f.ops)-1].Fault = "promote" },
		"heal":      func(node string) { f.log(histories.NewHeal("strike", len(f.ops), node)) },
		"stop":      func(node string) { f.healed(histories.HarmNone, node); f.ops[len(f.ops)-2].Fault = "restart" },
		"unread":    func(node string) { f.strike(histories.HarmWrites, node); f.ops[len(f.ops)-1].Fault = "unreadable" },
		"note":      func(note string) { f.log(histories.NewNote(note)) },
		"strike":    f.strike, "healed": f.healed, "wipe": f.wipe, "rejoin": f.rejoin,
		"isolate": func(nodes ...string) { f.part(false, nodes) },
		"split":   func(nodes ...string) { f.part(true, nodes) },
		// Clients.
		"serve": f.serve, "poll": f.poll, "ask": f.ask, "tell": f.tell, "gap": f.gap,
		"answered":   func(do string) { f.asksTo(do, true) },
		"unanswered": func(do string) { f.asksTo(do, false) },
		// Longer episodes.
		"uncut": f.uncut, "lose": f.lose, "overwrite": f.overwrite, "longer": f.longer, "stale": f.stale, "other": f.other,
		"alone": f.alone, "commit-alone": f.commitAlone, "acknowledge-alone": f.acknowledgeAlone,
		"back": f.back, "long-alone": f.longAlone,
	}
}

// checkedWith is like checkedBy under a loss policy.
func checkedWith(t *testing.T, losses invariants.LossPolicy, rules ...invariants.Rule) func(*forger, string) checker.Result {
	return func(f *forger, _ string) checker.Result { return f.checkWith(t, losses, rules...) }
}

// checkedBy returns a function that checks a story by some rules.
func checkedBy(t *testing.T, rules ...invariants.Rule) func(*forger, string) checker.Result {
	return func(f *forger, _ string) checker.Result {
		return f.check(t, rules...)
	}
}
