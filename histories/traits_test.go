package histories

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestFormat4RoundTrip(t *testing.T) {
	require.Equal(t, allTraits, 1<<len(traitNames)-1, "each trait needs a name")
	h := History{
		NewInject("x", Event{Strike: 1, Harm: HarmNone, Traits: allTraits, Scenario: "s", Outcome: OutcomeRejected}),
		New(Invoke, 0, Poll),
		New(Fail, 0, Poll),
	}
	h[1].Index, h[2].Index, h[2].Code = 1, 2, CodePastEnd
	for _, h[2].Err = range []string{"plain", `"escaped"`, ""} {
		var file bytes.Buffer
		require.NoError(t, Write(&file, h))
		got, _, err := Read(&file)
		require.NoError(t, err)
		require.Equal(t, h, got)
	}
	require.Equal(t, "crashes,cuts-clients,fails-reads,targets-leader", (Crashes | CutsClients | FailsReads | TargetsLeader).String())
}

func TestUnknownTraitsAndOutcomesAreErrors(t *testing.T) {
	for event, want := range map[string]string{
		`{"traits":"crashes,melts"}`: `unknown trait "melts"`,
		`{"outcome":"fine"}`:         `unknown outcome "fine"`,
	} {
		_, _, err := Read(bytes.NewBufferString(`{"i":0,"t":0,"type":"info","p":-1,"f":"inject","event":` + event + "}\n"))
		require.ErrorContains(t, err, want)
	}
	require.ErrorIs(t, Validate(History{NewInject("x", Event{Traits: allTraits + 1})}), ErrInvalid)
}

func TestFieldsOverrideNamesAndText(t *testing.T) {
	heal := NewHeal("wipe", 1)
	heal.Effect, heal.Event.Outcome = MayBeOut, OutcomeNoEffect
	s := EventsOf(History{NewInject("wipe", Event{Strike: 1, Traits: Unclassified}), heal}).Strikes[0]
	require.Equal(t, HarmNone, s.Harm)
	require.False(t, s.Has(Crashes) || s.Unclear || s.Felt())
	require.Equal(t, CodeOther, (&Op{Err: Contradiction, Code: CodeOther}).ErrorCode())
}

func TestHealKeepsTheOutcomeOfItsInjection(t *testing.T) {
	for _, outcome := range knownOutcomes {
		h := History{NewInject("x", Event{Strike: 1, Harm: HarmDisk, Outcome: outcome}), NewHeal("x", 1)}
		require.Equal(t, outcome, EventsOf(h).Strikes[0].Outcome)
		h[1].Event.Outcome = OutcomeEffective
		require.Equal(t, OutcomeEffective, EventsOf(h).Strikes[0].Outcome, "the heal's own outcome wins")
	}
}
