package nemesis

import (
	"context"
	"fmt"
	"time"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
)

// Variants of the clock fault.
const (
	shapeJump    = "jump"
	shapeForward = "forward"
	shapeBack    = "back"
)

const (
	shortestJump = 100 * time.Millisecond
	// longJump exceeds the usual election and session timeouts.
	longJump = time.Minute
	// longestJump is below the hour after which Kafka rejects producers' timestamps by design.
	longestJump = 10 * time.Minute
)

// clockKind must be selected by name, because real servers need another build or a C compiler for it.
func clockKind() Kind {
	return Kind{
		Info: Info{
			Name: "clock", Kind: Lasting, Roles: Roles(), Shapes: []string{shapeJump, shapeForward, shapeBack},
			Doc: "shift the node's wall clock by up to 10 minutes, then reset it",
		},
		Harm:   histories.HarmNone,
		Traits: histories.ShiftsClock,
		ByName: true,
		Build:  newClock,
	}
}

func newClock(s Spec, n *Nodes) harness.Fault {
	inject := func(
		ctx context.Context, c harness.ClockShifter, _ harness.Stage, at harness.Strike, on []harness.NodeID,
	) (harness.Undo, error) {
		offset := drawOffset(s.Shape, at)
		return InjectEach(ctx, on, func(_ context.Context, n harness.NodeID) (harness.Undo, error) {
			return shiftClock(c, n, offset)
		})
	}
	return using(Victims{s, n}, "shift a node's clock", inject)
}

// drawOffset returns the clock offset of an injection.
func drawOffset(shape string, at harness.Strike) time.Duration {
	rng := Random(at, streamClock)
	least, back := longJump, shape == shapeBack
	if shape == shapeJump {
		least, back = shortestJump, rng.IntN(2) == 0
	}
	offset := harness.LogUniform(rng, least, longestJump).Round(time.Millisecond)
	if back {
		return -offset
	}
	return offset
}

func shiftClock(c harness.ClockShifter, n harness.NodeID, offset time.Duration) (harness.Undo, error) {
	reset, err := c.ShiftClock(n, offset)
	if err != nil {
		return nil, err
	}
	return func(context.Context) (harness.Effect, error) {
		if !reset() {
			return harness.Effect{Text: "the node did not read its wall clock", ClockOffset: offset}, nil
		}
		return harness.Effect{Count: 1, Text: fmt.Sprintf("the node saw its clock jump by %v", offset), ClockOffset: offset}, nil
	}, nil
}
