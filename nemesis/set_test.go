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

// noopFault is a fault that does nothing.
type noopFault struct{ nemesis.Victims }

func (noopFault) Inject(context.Context, harness.Stage, harness.Strike, []harness.NodeID) (harness.Undo, error) {
	return func(context.Context) (harness.Effect, error) { return harness.Effect{}, nil }, nil
}

func newNoopFault(s nemesis.Spec, n *nemesis.Nodes) harness.Fault {
	return noopFault{nemesis.Victims{Spec: s, Nodes: n}}
}

// noopKind returns a valid Kind for a noopFault.
func noopKind(name string) nemesis.Kind {
	return nemesis.Kind{
		Info: nemesis.Info{Name: name, Kind: nemesis.Instant, Roles: nemesis.Roles(), Doc: "nothing"},
		Harm: histories.HarmNone, Build: newNoopFault,
	}
}

func TestNewSetRejectsInvalidKinds(t *testing.T) {
	for wantErr, change := range map[string]func(*nemesis.Kind){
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
		k := noopKind("idle")
		change(&k)
		_, err := nemesis.NewSet(append(nemesis.Builtin(), k)...)
		require.ErrorContains(t, err, wantErr)
	}
	_, err := nemesis.NewSet(append(nemesis.Builtin(), noopKind("idle"))...)
	require.NoError(t, err)
}

// A fault that cannot be built is rejected before the run.
func TestNilFaultFromBuildIsRejected(t *testing.T) {
	k := noopKind("idle")
	k.Build = func(nemesis.Spec, *nemesis.Nodes) harness.Fault { return nil }
	set := builtinSet(t, k)
	_, err := set.Faults("idle")
	require.ErrorContains(t, err, `fault "idle": Build returned nil`)
	_, err = set.New(harness.Plan{Strikes: []harness.Strike{faultAt("idle", 0, time.Second)}})
	require.ErrorContains(t, err, "Build returned nil")
}

// Modifying the arguments of NewSet or the result of Infos does not change the set.
func TestSetIsImmutable(t *testing.T) {
	k := noopKind("idle")
	kinds := []nemesis.Kind{k, noopKind("another")}
	set, err := nemesis.NewSet(kinds...)
	require.NoError(t, err)
	kinds[0].Name, k.Roles[0] = "changed", "changed"
	set.Infos()[1].Roles[0] = "changed"
	infos := set.Infos()
	require.Equal(t, "another", infos[0].Name, "sorted by name")
	require.Equal(t, "idle", infos[1].Name)
	require.Equal(t, "one", infos[1].Roles[0])
}

// A set contains only the kinds that were passed to NewSet.
func TestSetWithoutBuiltInFaults(t *testing.T) {
	withVariants := noopKind("shaped")
	withVariants.Shapes = []string{"round", "square"}
	set, err := nemesis.NewSet(noopKind("idle"), withVariants)
	require.NoError(t, err)
	for text, wantErr := range map[string]string{
		"kill":                      "want idle or shaped",
		"transfer":                  "want idle or shaped",
		"idle/round":                "idle has no variants (only shaped does)",
		"shaped/oval":               "want round, square",
		"shaped/with-clients":       `unknown variant "with-clients"`,
		"shaped/round/with-clients": "unexpected text after the variant of shaped",
	} {
		_, err := set.Parse(text)
		require.ErrorContains(t, err, wantErr, text)
		require.Error(t, set.Check(harness.Plan{Strikes: []harness.Strike{faultAt(text, 0, 1)}}, 1))
	}
	spec, err := set.Parse("shaped:leader/square")
	require.NoError(t, err)
	require.Equal(t, nemesis.Spec{Name: "shaped", Role: "leader", Shape: "square", Text: "shaped:leader/square"}, spec)
}

// A custom role is rejected before the run, unless the fault selects its own nodes.
func TestUnknownRoleIsRejected(t *testing.T) {
	k := noopKind("idle")
	k.Roles = []string{"oldest"}
	set := builtinSet(t, k)
	faults, err := set.Faults("idle:oldest")
	require.NoError(t, err)
	c := fakecluster.New(fakecluster.Options{}, 3)
	require.ErrorContains(t, faults[0].Supports(c), `"oldest" is not a built-in role`)
	_, err = faults[0].Draw(t.Context(), c, faultAt("idle", 0, 1))
	require.ErrorContains(t, err, `cannot choose a node for role "oldest"`)
}

// "all" expands to the faults that the cluster supports, and other listed faults are kept.
func TestExpandAllToSupportedFaults(t *testing.T) {
	set := builtinSet(t)
	var supported []string
	for _, i := range set.Infos() {
		// The fake cluster does not support these faults, or they must be selected by name.
		if !slices.Contains([]string{"add", "remove", "reassign", "configure", "clock", "drop", "elect", "hold", "serve", "trim", "unreadable", "upgrade"}, i.Name) {
			supported = append(supported, i.Name)
		}
	}
	all, err := set.Expand([]string{nemesis.All}, fakecluster.New(fakecluster.Options{}, 3))
	require.NoError(t, err)
	require.Equal(t, supported, all)
	all, err = set.Expand([]string{nemesis.All}, &topicAdminCluster{Cluster: fakecluster.New(fakecluster.Options{}, 3)})
	require.NoError(t, err)
	require.Subset(t, all, []string{"reassign", "configure"})
	all, err = set.Expand([]string{"wipe:leader", nemesis.All, "kill"}, fakecluster.New(fakecluster.Options{}, 1))
	require.NoError(t, err)
	require.Equal(t, "wipe:leader", all[0])
	require.Len(t, all, len(supported)+1-1, "one node has no follower to transfer to")
	named, err := set.Expand([]string{"kill"}, bareCluster{fakecluster.New(fakecluster.Options{}, 3)})
	require.NoError(t, err)
	require.Equal(t, []string{"kill"}, named)
	_, err = set.Expand([]string{nemesis.All}, bareCluster{fakecluster.New(fakecluster.Options{}, 3)})
	require.ErrorContains(t, err, "this cluster supports no fault")
}
