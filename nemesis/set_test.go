package nemesis_test

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/fakecluster"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/nemesis"
)

// nothing is a fault that does nothing.
type nothing struct{ nemesis.Victims }

func (nothing) Inject(context.Context, harness.Stage, harness.Strike, []harness.NodeID) (harness.Undo, error) {
	return func(context.Context) (harness.Effect, error) { return harness.Effect{}, nil }, nil
}

func newNothing(s nemesis.Spec, n *nemesis.Nodes) harness.Fault {
	return nothing{nemesis.Victims{Spec: s, Nodes: n}}
}

// idle is a valid kind of a fault that does nothing.
func idle(name string) nemesis.Kind {
	return nemesis.Kind{
		Info: nemesis.Info{Name: name, Kind: nemesis.Instant, Roles: nemesis.Roles(), Doc: "nothing"},
		Harm: histories.HarmNone, Build: newNothing,
	}
}

func TestNewSetRefuses(t *testing.T) {
	for says, change := range map[string]func(*nemesis.Kind){
		`bad name ""`:            func(k *nemesis.Kind) { k.Name = "" },
		`bad name "a:b"`:         func(k *nemesis.Kind) { k.Name = "a:b" },
		`bad name "a/b"`:         func(k *nemesis.Kind) { k.Name = "a/b" },
		`bad name "a,b"`:         func(k *nemesis.Kind) { k.Name = "a,b" },
		`bad name " a"`:          func(k *nemesis.Kind) { k.Name = " a" },
		`"none" is reserved`:     func(k *nemesis.Kind) { k.Name = "none" },
		`duplicate fault "kill"`: func(k *nemesis.Kind) { k.Name = "kill" },
		`unknown kind ""`:        func(k *nemesis.Kind) { k.Kind = "" },
		`no roles`:               func(k *nemesis.Kind) { k.Roles = nil },
		`bad role or shape "x,"`: func(k *nemesis.Kind) { k.Roles = []string{"x,"} },
		`bad role or shape ""`:   func(k *nemesis.Kind) { k.Shapes = []string{""} },
		`"with-clients" (want`:   func(k *nemesis.Kind) { k.Shapes = []string{"with-clients"} },
		`needs a shape`:          func(k *nemesis.Kind) { k.Clients = true },
		`unknown harm ""`:        func(k *nemesis.Kind) { k.Harm = "" },
		`unknown harm "soul"`:    func(k *nemesis.Kind) { k.Harm = "soul" },
		`Build function is nil`:  func(k *nemesis.Kind) { k.Build = nil },
		`it restarts nodes`:      func(k *nemesis.Kind) { k.Restarts = true },
	} {
		k := idle("idle")
		change(&k)
		_, err := nemesis.NewSet(append(nemesis.Stock(), k)...)
		require.ErrorContains(t, err, says)
	}
	_, err := nemesis.NewSet(append(nemesis.Stock(), idle("idle"))...)
	require.NoError(t, err)
}

// A fault that cannot be built is refused before the run.
func TestBuildThatReturnsNothing(t *testing.T) {
	k := idle("idle")
	k.Build = func(nemesis.Spec, *nemesis.Nodes) harness.Fault { return nil }
	set := stock(t, k)
	_, err := set.Faults("idle")
	require.ErrorContains(t, err, `fault "idle": Build returned nil`)
	_, err = set.New(harness.Plan{Strikes: []harness.Strike{strike("idle", 0, time.Second)}})
	require.ErrorContains(t, err, "Build returned nil")
}

// Nobody changes a set through what it was made of, or what it returns.
func TestSetIsImmutable(t *testing.T) {
	k := idle("idle")
	kinds := []nemesis.Kind{k, idle("another")}
	set, err := nemesis.NewSet(kinds...)
	require.NoError(t, err)
	kinds[0].Name, k.Roles[0] = "changed", "changed"
	set.Infos()[1].Roles[0] = "changed"
	infos := set.Infos()
	require.Equal(t, "another", infos[0].Name, "by name")
	require.Equal(t, "idle", infos[1].Name)
	require.Equal(t, "one", infos[1].Roles[0])
}

// A set knows what it was given, and nothing else.
func TestSetWithoutStock(t *testing.T) {
	shaped := idle("shaped")
	shaped.Shapes = []string{"round", "square"}
	set, err := nemesis.NewSet(idle("idle"), shaped)
	require.NoError(t, err)
	for text, says := range map[string]string{
		"kill":                      "want idle or shaped",
		"transfer":                  "want idle or shaped",
		"idle/round":                "idle has no variants (only shaped does)",
		"shaped/oval":               "want round, square",
		"shaped/with-clients":       `unknown variant "with-clients"`,
		"shaped/round/with-clients": "unexpected text after the variant of shaped",
	} {
		_, err := set.Parse(text)
		require.ErrorContains(t, err, says, text)
		require.Error(t, set.Check(harness.Plan{Strikes: []harness.Strike{strike(text, 0, 1)}}, 1))
	}
	spec, err := set.Parse("shaped:leader/square")
	require.NoError(t, err)
	require.Equal(t, nemesis.Spec{Name: "shaped", Role: "leader", Shape: "square", Text: "shaped:leader/square"}, spec)
}

// A role that nobody can draw is refused before the run, unless the fault draws by itself.
func TestUnknownRole(t *testing.T) {
	k := idle("idle")
	k.Roles = []string{"oldest"}
	set := stock(t, k)
	faults, err := set.Faults("idle:oldest")
	require.NoError(t, err)
	c := fakecluster.New(fakecluster.Options{}, 3)
	require.ErrorContains(t, faults[0].Supports(c), `"oldest" is not a built-in role`)
	_, err = faults[0].Draw(t.Context(), c, strike("idle", 0, 1))
	require.ErrorContains(t, err, `cannot choose a node for role "oldest"`)
}

// "all" is what the cluster supports, beside what else is named.
func TestExpand(t *testing.T) {
	set := stock(t)
	var every []string
	for _, i := range set.Infos() {
		// Its members and topics do not change; the others are meant by name.
		if !slices.Contains([]string{"add", "remove", "reassign", "configure", "clock", "drop", "elect", "hold", "unreadable", "upgrade"}, i.Name) {
			every = append(every, i.Name)
		}
	}
	all, err := set.Expand([]string{nemesis.All}, fakecluster.New(fakecluster.Options{}, 3))
	require.NoError(t, err)
	require.Equal(t, every, all)
	all, err = set.Expand([]string{nemesis.All}, &topical{Cluster: fakecluster.New(fakecluster.Options{}, 3)})
	require.NoError(t, err)
	require.Subset(t, all, []string{"reassign", "configure"})
	all, err = set.Expand([]string{"wipe:leader", nemesis.All, "kill"}, fakecluster.New(fakecluster.Options{}, 1))
	require.NoError(t, err)
	require.Equal(t, "wipe:leader", all[0])
	require.Len(t, all, len(every)+1-4, "one node has no links for loss, partition and slow, and nobody to transfer to")
	named, err := set.Expand([]string{"kill"}, plain{fakecluster.New(fakecluster.Options{}, 3)})
	require.NoError(t, err)
	require.Equal(t, []string{"kill"}, named)
	_, err = set.Expand([]string{nemesis.All}, plain{fakecluster.New(fakecluster.Options{}, 3)})
	require.ErrorContains(t, err, "this cluster supports no fault")
}
