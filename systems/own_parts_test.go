package systems_test

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/systems"
)

func TestOwnMajorityFollowsTheMembership(t *testing.T) {
	own, err := parseOwn(systems.CatalogWith("mine", systems.WithRegister(connectLeaderless)), ownTargetFile+"ports: {client: 7000}\n", true)
	require.NoError(t, err)
	config := target.Config{Mode: "custom", Nodes: 4}
	config.Options, err = own.Effective(config)
	require.NoError(t, err)
	p, err := own.Promise(config)
	require.NoError(t, err)
	damage := func(node string, harm histories.Harm) contract.Damage {
		return contract.Damage{Harm: harm, Node: node, From: 10e9, Over: 11e9, Until: 12e9}
	}
	allows := func(matches func(contract.Permit) bool, damages ...contract.Damage) bool {
		exemptions, _ := p.After(contract.Facts{Members: map[int][]string{0: {"n1", "n2", "n3", "n4"}}, Damages: damages})
		return slices.ContainsFunc(exemptions.List(), matches)
	}
	isLoss := func(p contract.Permit) bool { return p.Class == checker.LostWrite }
	removed, first, second := damage("n1", histories.HarmMembers), damage("n2", histories.HarmDisk), damage("n3", histories.HarmDisk)
	require.False(t, allows(isLoss, removed), "a removal loses nothing")
	require.False(t, allows(isLoss, removed, first), "a majority of three has two copies")
	require.False(t, allows(isLoss, first, second), "a majority of four has three copies")
	require.True(t, allows(isLoss, removed, first, second))
}

func TestOwnClientNamesWhatItCannotTest(t *testing.T) {
	own, err := parseOwn(systems.CatalogWith("mine", systems.WithRegister(connectLeaderless)), ownTargetFile+"ports: {client: 7000}\n", true)
	require.NoError(t, err)
	require.Equal(t, []string{
		"replicas were not compared, because the client has no WithLocalGet",
		"membership changes were not tested, because the client has no WithMembership",
	}, own.Untested(func(f string) bool { return f == histories.Get }))
}
