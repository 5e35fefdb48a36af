package nemesis

import (
	"slices"
	"time"

	"github.com/assay-project/assay/harness"
)

// This file deals scenes to seeds. A minute has room for about six of a hundred. If each seed drew
// its own, forty seeds would leave out a fifth of them.

// round is how many consecutive seeds share a deck. Even gives each of them another place.
const round = 40

// deck has the scenes of one sort that a seed can play.
type deck struct {
	// scenes has nil for those that the seed cannot play, so that the others have the same places in
	// all seeds.
	scenes []scene
	place  int // of the next one
	stride int
}

// newDeck deals scenes as cards are dealt: the seeds of a round get one each, and then the next
// ones. Each round begins somewhere else.
func newDeck(scenes []scene, seed uint64, what string) deck {
	k := deck{scenes: scenes, stride: round}
	k.place = int(Even(seed, what)*round) + int(Even(seed/round, "first "+what)*float64(len(scenes)))
	for gcd(k.stride, len(scenes)) > 1 { // so a seed gets every scene before it gets one again
		k.stride--
	}
	return k
}

func gcd(a, b int) int {
	for b != 0 {
		a, b = b, a%b
	}
	return a
}

func (k *deck) empty() bool {
	return !slices.ContainsFunc(k.scenes, func(sc scene) bool { return sc != nil })
}

// next returns the next scene that ends in time, or just the next one if none does. The deck must
// not be empty.
func (k *deck) next(room time.Duration) scene {
	for tried := 0; ; tried++ {
		sc := k.scenes[k.place%len(k.scenes)]
		k.place += k.stride
		if sc != nil && (tried >= len(k.scenes) || !slices.ContainsFunc(sc, func(b beat) bool { return b.at+b.lasts > room })) {
			return sc
		}
	}
}

// deal makes the decks. chosen are the kinds of faults that the seed has.
func (d *swarmDraw) deal(chosen map[string]bool) {
	var common, rare []repertoire
	for _, r := range aimedScenes() {
		if len(without(r.needs, featureThree, featureElects, featureInSync, featurePromote, harness.FeatureCheckpoints)) == 0 {
			common = append(common, r)
		} else {
			rare = append(rare, r)
		}
	}
	d.general = newDeck(d.playable(generalScenes(), chosen), d.cfg.Seed, "scene")
	d.aimed = newDeck(d.playable(common, nil), d.cfg.Seed, "aimed scene")
	d.own = newDeck(slices.DeleteFunc(d.playable(rare, nil), func(sc scene) bool { return sc == nil }), d.cfg.Seed, "own scene")
}

// playable returns the scenes of a deck. With chosen, a scene that breaks a disk needs its faults
// among them. A scene is listed twice if few seeds can play it: it needs those, or is about
// unflushed messages.
func (d *swarmDraw) playable(all []repertoire, chosen map[string]bool) (scenes []scene) {
	features := featuresOf(d.cfg.Cluster)
	for _, r := range all {
		missing := without(r.needs, features...)
		if len(without(missing, featureThree, harness.FeatureCheckpoints)) > 0 {
			continue
		}
		may, unflushed := *d, slices.Contains(r.needs, harness.FeatureUnflushed)
		if unflushed {
			may.cfg.Spares = nil // such a scene is about the loss of unflushed messages
		}
		for _, sc := range r.scenes {
			var breaks []string
			if chosen != nil {
				breaks = d.breaks(sc)
			}
			lacks := func(b beat) bool { return !may.supports(b.fault) }
			if len(missing) > 0 || slices.ContainsFunc(sc, lacks) || slices.ContainsFunc(breaks, func(name string) bool { return !chosen[name] }) {
				sc = nil
			}
			if scenes = append(scenes, sc); len(breaks) > 0 || unflushed {
				scenes = append(scenes, sc)
			}
		}
	}
	return scenes
}
