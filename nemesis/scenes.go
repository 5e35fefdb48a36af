package nemesis

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// scene is some strikes that belong together. Each finds bugs that its strikes rarely find when
// they come at random times: something happens to one node while another one is busy with what
// happened to it.
type scene []beat

// beat is one strike of a scene.
type beat struct {
	fault string
	at    time.Duration // from the beginning of the scene
	lasts time.Duration
}

// String returns the strikes with their times.
func (sc scene) String() string {
	texts := make([]string, len(sc))
	for i, b := range sc {
		texts[i] = fmt.Sprintf("%s at %v for %v", b.fault, b.at, b.lasts)
	}
	return strings.Join(texts, ", ")
}

// Scenes describes every scene that a swarm plan can have, in the words of SwarmConfig.Played.
func Scenes() []string {
	var texts []string
	for _, a := range slices.Concat(generalScenes(), aimedScenes()) {
		for _, sc := range a.scenes {
			texts = append(texts, sc.String())
		}
	}
	return distinct(texts)
}

// generalScenes may overlap with other faults. Those that only one mode plays are listed twice: the
// others are played in all.
func generalScenes() []repertoire {
	promotes := slices.DeleteFunc(scenes(), func(sc scene) bool {
		return !slices.ContainsFunc(sc, func(b beat) bool { return strings.HasPrefix(b.fault, "promote") })
	})
	return []repertoire{{nil, scenes()}, {needs(featurePromote), promotes}, {needs(featureElects), elections()}, {needs(featureInSync), slices.Concat(insync(), insync())}}
}

// scenes need nothing but their faults. Seeds draw from them by position, so the order matters.
func scenes() []scene { return slices.Concat(replacements(), interruptions(), badDisks()) }

// replacements are the scenes in which a leader is replaced, or copies are lost one by one.
func replacements() []scene {
	const s, ms = time.Second, time.Millisecond
	return []scene{
		// A leader falls behind, freezes, and is replaced. It wakes up and believes that it leads.
		{{"slow:leader", 0, 9 * s}, {"pause:leader", 2 * s, 6 * s}, {"promote", 3 * s, 3 * s}},
		{{"pause:leader", 0, 7 * s}, {"promote", s, 3 * s}, {"restart:leader", 5 * s, s}},
		// A leader hands over while it is written to, and more than its links or disks can take.
		{{"slow:all", 0, 5 * s}, {"transfer", s, 3 * s}, {"transfer", 4 * s, 3 * s}},
		{{"slowdisk:follower", 0, 6 * s}, {"transfer", s, 4 * s}},
		{{"kill@recorded", 0, s}, {"transfer", s / 10, 3 * s}, {"transfer", 2 * s, 3 * s}},
		{{"pause@recorded", 0, 5 * s}, {"transfer", s / 10, 4 * s}},
		{{"slow:follower", 0, 5 * s}, {"pause@recorded", s, 3 * s}, {"transfer", s + s/10, 4 * s}},
		{{"slowdisk:all", 0, 5 * s}, {"kill@recorded", s, 2 * s}, {"transfer", s + s/10, 4 * s}},
		{{"loss:all", 0, 5 * s}, {"transfer", s, 4 * s}},
		// A leader is cut off and replaced, and a copy is lost before it is back.
		{{"partition:leader/alone", 0, 8 * s}, {"promote", s, 3 * s}, {"wipe:follower", 4 * s, 2 * s}},
		{{"partition:leader/alone/with-clients", 0, 8 * s}, {"promote", 2 * s, 3 * s}, {"kill:leader", 6 * s, 2 * s}},
		// Two operators at a time, and words that arrive late, twice, or not at all.
		{{"slow:all", 0, 6 * s}, {"promote", s, 3 * s}, {"promote:leader", s + s/20, 3 * s}},
		{{"loss:all", 0, 7 * s}, {"promote", s, 3 * s}, {"promote", 2 * s, 3 * s}},
		{{"promote:leader", 0, 2 * s}, {"promote:leader", s / 5, 2 * s}},
		{{"promote:leader", 0, 2 * s}, {"promote:leader", s / 5, 2 * s}, {"promote", 2 * s / 5, 2 * s}},
		// Whoever was replaced leads again, soon enough for producers that still wait for it.
		{{"partition:leader/alone", 0, 1200 * ms}, {"promote", s / 5, s}, {"kill:leader", 1500 * ms, 3 * s}, {"promote", 1700 * ms, 2 * s}},
		{{"partition:leader/alone", 0, s}, {"promote", s / 5, 8 * s / 10}, {"transfer", 1300 * ms, 1500 * ms}},
		// It wrote much alone, gives that up, and leads again before as much was written anew.
		{{"partition:leader/alone", 0, 4 * s}, {"promote", 3200 * ms, s}, {"transfer", 4100 * ms, 2 * s}},
		// The leader that was replaced gives up what it has alone, and loses power while it does.
		{{"partition:leader/alone", 0, 6 * s}, {"promote", s, 3 * s}, {"power:follower", 6500 * ms, s}},
		// A follower misses something, and then the leader that has it is gone.
		{{"pause:follower", 0, 5 * s}, {"kill:leader", 2 * s, 2 * s}, {"wipe:leader", 5 * s, 2 * s}},
		{{"slow:follower", 0, 8 * s}, {"wipe:leader", 3 * s, 2 * s}},
		{{"partition:follower/alone", 0, 5 * s}, {"power:leader", 3 * s, 2 * s}, {"promote", 6 * s, 3 * s}},
		// One after the other is restarted.
		{{"kill:follower", 0, 2 * s}, {"kill:leader", 3 * s, 2 * s}},
		{{"power:follower", 0, 2 * s}, {"power:leader", 3 * s, 2 * s}},
		// A follower that lost its tail is all that is left.
		{{"power:follower", 0, s}, {"kill:leader", 1200 * ms, 6 * s}, {"promote", 2500 * ms, 3 * s}},
		{{"wipe:follower", 0, 2 * s}, {"restart:leader", 2500 * ms, s}, {"promote", 5 * s, 3 * s}},
		{{"pause:follower", 0, 2400 * ms}, {"slow:all", s / 2, 2500 * ms}, {"power:follower", s, s / 5}, {"kill:leader", 1400 * ms, 6 * s}, {"promote", 2700 * ms, 3 * s}},
		// Nobody leads, and the promote has to see that those who are left lack something.
		{{"slowdisk:all", 0, 8 * s}, {"wipe:follower", s, s / 2}, {"kill:leader", 2 * s, 6 * s}, {"promote", 2800 * ms, 3 * s}},
		{{"pause:follower", 0, 3 * s}, {"kill:leader", 2800 * ms, 7 * s}, {"power:follower", 3 * s, s / 2}, {"promote", 4500 * ms, 3 * s}},
		{{"pause:follower", 0, 3 * s}, {"kill:leader", 2800 * ms, 7 * s}, {"wipe:follower", 3 * s, s / 2}, {"promote", 4500 * ms, 3 * s}},
		// A leader comes back without its tail and goes on beside one who has it.
		{{"slowdisk:all", 0, 7 * s}, {"pause:follower", s / 2, 3 * s}, {"power:leader", 2 * s, s / 3}, {"promote", 4 * s, 3 * s}},
	}
}

// interruptions are the scenes in which nodes go away in the middle of a step, or all at once.
func interruptions() []scene {
	const s, ms = time.Second, time.Millisecond
	return []scene{
		// A promote, and somebody goes away in the middle of it.
		{{"kill@recorded", 0, s}, {"promote", s / 10, 3 * s}},
		{{"power@recorded", 0, s}, {"promote", s / 10, 3 * s}},
		{{"pause@recorded", 0, 3 * s}, {"promote", s / 10, 4 * s}},
		{{"kill@recorded", 0, s / 50}, {"promote", s / 10, 3 * s}},
		// Who is to lead gets the word, and its answer does not arrive: it is told again.
		{{"pause@recorded", 0, 3 * s}, {"promote", s / 10, 5 * s}, {"promote", 5 * s, 3 * s}},
		{{"slow:all", 0, 6 * s}, {"kill@recorded", s, s / 50}, {"promote", s + s/10, 3 * s}},
		{{"slow:all", 0, 6 * s}, {"power@recorded", s, s / 50}, {"promote", s + s/10, 3 * s}},
		// A leader dies when it has written nothing but the beginning of its epoch, and so does the
		// next one.
		{{"kill@led", 0, 2 * s}, {"promote", s / 10, s}, {"promote", 6 * s / 10, 3 * s}},
		{{"power@led", 0, 2 * s}, {"promote", s / 10, s}, {"promote", 6 * s / 10, 3 * s}},
		{{"pause:leader", 0, 5 * s}, {"restart@recorded", s, s}, {"promote", 1100 * ms, 3 * s}},
		// The leader that was replaced gives up what it has alone, and does not come to the end of
		// that.
		{{"partition:leader/alone", 0, 4 * s}, {"promote", s, 3 * s}, {"power@cut", 2 * s, s}},
		{{"partition:leader/alone", 0, 4 * s}, {"promote", s, 3 * s}, {"kill@cut", 2 * s, s}},
		// All at once.
		{{"power:all", 0, 2 * s}},
		{{"restart:all", 0, s}, {"promote", 3 * s, 3 * s}},
		{{"kill:all", 0, 2 * s}},
	}
}

// badDisks are the scenes with slow or broken disks.
func badDisks() []scene {
	const s, ms = time.Second, time.Millisecond
	return []scene{
		// Disks are slow, so that much is on its way to them, and lose it.
		{{"slowdisk:all", 0, 6 * s}, {"power:all", 3 * s, 2 * s}},
		{{"slowdisk:follower", 0, 7 * s}, {"power:follower", 2 * s, s}, {"wipe:leader", 3500 * ms, 2 * s}},
		{{"slowdisk:leader", 0, 7 * s}, {"power:leader", 3 * s, 2 * s}, {"promote", 3500 * ms, 3 * s}},
		// A disk breaks while its copy is needed.
		{{"fsync:follower", 0, 5 * s}, {"power:leader", 2 * s, 2 * s}},
		{{"fsync:leader", 0, 4 * s}, {"power:leader", 2 * s, 2 * s}},
		{{"slowdisk:leader", 0, 3 * s}, {"fsync:leader", s, 3 * s / 2}, {"power:leader", 4 * s, s}},
		{{"full:follower", 0, 5 * s}, {"kill:follower", 3 * s, 2 * s}},
		{{"full:leader", 0, 4 * s}, {"restart:leader", 2 * s, s}},
		// There is no room for a new epoch, or for what a follower has missed.
		{{"full:follower", 0, 2 * s}, {"transfer", s / 5, s}, {"kill:follower", 2500 * ms, s / 5}},
		{{"pause:follower", 0, 2 * s}, {"full@rare", 2 * s, s}, {"restart:all", 4 * s, s / 5}},
		{{"corrupt:follower", 0, s}, {"restart:follower", s, s}},
		{{"corrupt:leader", 0, s}, {"restart:leader", s, s}},
		{{"pause:follower", 0, 4 * s}, {"corrupt:leader", s, 2 * s}},
		{{"kill:follower", 0, 3 * s}, {"corrupt:leader", s, 6 * s}},
		// A follower was away and compares its log with one that its leader cannot read.
		{{"kill:follower", 0, 7 * s}, {"promote:leader", 5 * s, s}, {"corrupt:leader", 6 * s, 8 * s}},
		{{"fsync:leader", 0, 2 * s}, {"restart:leader", 2200 * ms, s / 3}, {"power:leader", 3 * s, s}},
	}
}

// elections are the scenes of groups that elect their leaders. Nobody promotes there: a leader that
// does not answer is replaced after about a second.
func elections() []scene {
	const s, ms = time.Second, time.Millisecond
	return []scene{
		// A leader is away for about as long as an election takes, and returns to clients that
		// still ask it.
		{{"pause:leader", 0, 1300 * ms}, {"pause:leader", 3 * s, 1300 * ms}, {"pause:leader", 6 * s, 1300 * ms}},
		{{"partition:leader/alone", 0, 1300 * ms}, {"partition:leader/alone", 3 * s, 1300 * ms}, {"partition:leader/alone", 6 * s, 1300 * ms}},
		// It hears of the election late, and has promises of its followers until then.
		{{"slow:leader", 0, 8 * s}, {"transfer", s, 2 * s}, {"transfer", 5 * s, 2 * s}},
		{{"partition:follower/alone", 0, 600 * ms}, {"restart:follower", 500 * ms, 100 * ms}, {"pause:leader", 600 * ms, s}},
		// Leaders follow each other so fast that none of them spreads what it has.
		{{"partition:leader/alone", 0, 4 * s}, {"kill@led", s / 2, 2 * s}, {"kill@led", 2 * s, 2 * s}, {"restart:leader", 5 * s, s / 10}},
		{{"slow:all", 0, 8 * s}, {"pause@led", 0, 2 * s}, {"kill:leader", s / 10, 2 * s}, {"kill@led", 3 * s, 2 * s}, {"kill:leader", 5 * s, s}},
		// A voter is started anew between two candidates.
		{{"kill:leader", 0, 3 * s}, {"power@recorded", s / 10, s / 20}, {"kill@led", s / 5, 2 * s}},
		{{"slow:all", 0, 6 * s}, {"pause:leader", s, 3 * s}, {"restart@recorded", 1100 * ms, s / 20}, {"restart@recorded", 1500 * ms, s / 20}},
		// A follower is behind, the other one returns without its disk or its tail, and they elect
		// somebody.
		{{"pause:follower", 0, 3 * s}, {"wipe:follower", 2 * s, s / 2}, {"kill:leader", 2800 * ms, 5 * s}},
		{{"slowdisk:all", 0, 8 * s}, {"partition:follower/alone", s, 3 * s}, {"power:follower", 3500 * ms, s / 10}, {"kill:leader", 3600 * ms, 4 * s}},
		// The members change while the leader does.
		{{"remove:follower", 0, 6 * s}, {"pause:leader", s, 2 * s}, {"power:follower", 4 * s, s}},
		{{"add:follower", 0, s / 2}, {"partition:leader/alone", s, 3 * s}},
		{{"slow:follower", 0, 9 * s}, {"add:follower", s, s / 2}, {"kill:leader", 2 * s, 4 * s}},
		// A follower is away until its leader has removed what it lacks, and the leader goes
		// while it sends the rest.
		{{"partition:follower/alone", 0, 9 * s}, {"slow:all", 8 * s, 5 * s}, {"pause:leader", 10 * s, 2 * s}},
	}
}

// insync are the scenes of partitions with replicas in sync. Much can only go wrong while an ISR
// changes, or when the leader and the controller hear late of each other.
func insync() []scene {
	const s, ms = time.Second, time.Millisecond
	return []scene{
		// A follower leaves the ISR and comes back, while every word takes long.
		{{"slow:all", 0, 12 * s}, {"pause:follower", s, 6 * s}},
		{{"slow:all", 0, 14 * s}, {"pause:follower", s, 6 * s}, {"kill:leader", 8 * s, 3 * s}},
		{{"slow:controller", 0, 12 * s}, {"partition:follower/alone", s, 6 * s}, {"kill:leader", 7500 * ms, 3 * s}},
		{{"slow:leader", 0, 12 * s}, {"pause:follower", s, 6 * s}, {"kill:controller", 7 * s, 2 * s}},
		// An operator asks for the preferred leader just when it is back.
		{{"restart:leader", 0, s}, {"elect", 1200 * ms, s / 2}},
		{{"partition:leader/alone", 0, 3 * s}, {"elect", 3200 * ms, s / 2}},
		// Leaders follow each other with a message each, and who led before has others.
		{{"slow:all", 0, 10 * s}, {"kill:leader", s, 1500 * ms}, {"kill@led", s, 1500 * ms}, {"kill@led", 3 * s, 1500 * ms}},
		{{"partition:leader/alone", 0, 4 * s}, {"kill@led", s, 4 * s}, {"transfer", 7 * s, s}},
		{{"slow:all", 0, 6 * s}, {"transfer", s, s}, {"transfer", 1500 * ms, s}, {"kill:leader", 2 * s, 2 * s}},
		// A leader is frozen, or hears nothing, while another one is elected, and its followers
		// still ask it.
		{{"pause:leader", 0, 3 * s}, {"slow:all", 2 * s, 5 * s}, {"kill:leader", 4 * s, 2 * s}},
		{{"partition:leader/oneway", 0, 5 * s}, {"transfer", s, 2 * s}},
		{{"pause:controller", 0, 3 * s}, {"pause:leader", s, 4 * s}},
		{{"partition:controller/alone", 0, 4 * s}, {"kill:leader", s, 2 * s}},
		// The last ones in sync go while another one is behind.
		{{"pause:follower", 0, 8 * s}, {"kill:isr", 7 * s, 4 * s}},
		{{"partition:follower/alone", 0, 8 * s}, {"power:isr", 7 * s, s / 2}},
		{{"partition:leader/alone", 0, 8 * s}, {"kill:isr", 6 * s, 3 * s}},
		// Disks are slow, so that much is not flushed, and the leader changes.
		{{"slowdisk:all", 0, 8 * s}, {"power:leader", 2 * s, s}, {"power@led", 2 * s, s}},
		{{"slowdisk:follower", 0, 8 * s}, {"kill:leader", 3 * s, 2 * s}, {"power:follower", 4 * s, s / 2}},
	}
}
