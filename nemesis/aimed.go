package nemesis

import (
	"slices"
	"time"

	"github.com/assay-project/assay/harness"
)

// repertoire has scenes for clusters with some features.
type repertoire struct {
	needs  []harness.Feature
	scenes []scene
}

// Features that follow from a cluster's size and abilities.
const (
	featureThree   harness.Feature = "three"   // a group has at least three nodes
	featureElects  harness.Feature = "elects"  // nobody promotes
	featureInSync  harness.Feature = "in-sync" // partitions have replicas in sync
	featurePromote harness.Feature = "promote" // an operator replaces leaders
)

// featuresOf returns the features of a cluster, with those of its configuration.
func featuresOf(c harness.Cluster) (all []harness.Feature) {
	if f, ok := harness.Can[harness.Featured](c); ok {
		all = slices.Clone(f.Features())
	}
	if largest(harness.GroupsOf(c)) >= 3 {
		all = append(all, featureThree)
	}
	if has[harness.Transferrer](c) {
		all = append(all, featureElects)
	}
	if has[harness.Partitioned](c) {
		all = append(all, featureInSync)
	}
	if has[harness.Promoter](c) {
		all = append(all, featurePromote)
	}
	return all
}

func needs(all ...harness.Feature) []harness.Feature { return all }

// aimedScenes test one feature each, or two that protect each other. Swarm plays them while no
// other fault is on, and between two calms, so that nothing else excuses a loss or mends a hang.
func aimedScenes() []repertoire {
	return slices.Concat(aimedAtLogs(), aimedAtLeaders(), aimedAtSync(), aimedAtSettings(), aimedAtHangs())
}

// aimedAtLogs test what a node stores.
func aimedAtLogs() []repertoire {
	const s, ms = time.Second, time.Millisecond
	return []repertoire{
		{needs(harness.FeatureCheckpoints), []scene{
			// Batches are stored, their answers are lost, and the retries meet nodes that know their
			// producers from a checkpoint.
			{{"hold:all/produced", 0, 1200 * ms}, {"restart:all", 700 * ms, 100 * ms}, {"power:follower", 3 * s, s / 2}},
			// A checkpoint covers messages that the node has to give up. It is stopped before it notices
			// that it is alone: after that, the role would draw its successor.
			{{"partition:leader/alone", 0, 4 * s}, {"restart:leader", 100 * ms, 100 * ms}, {"power@cut", s, s / 2}, {"kill:all", 6 * s, s / 2}},
		}},
		{needs(harness.FeatureCheckpoints, featurePromote), []scene{
			{{"partition:leader/alone", 0, 4 * s}, {"promote", 2500 * ms, s}, {"kill@cut", 3 * s, s / 2}, {"restart:all", 6 * s, s / 2}},
		}},
		// A follower is away until its leader has removed what it lacks. It is struck while it starts
		// its log anew, or it leads soon after and gets retries.
		{needs(harness.FeatureRetention), []scene{
			{{"kill:follower", 0, 7 * s}, {"power@begun", 6 * s, s / 2}},
			{{"kill:follower", 0, 7 * s}, {"hold:all/produced", 7500 * ms, 1500 * ms}, {"transfer", 8 * s, s}},
			// One leader has to tell twice where its log begins.
			{{"wipe:follower", 0, 200 * ms}, {"wipe:follower", 5 * s, 200 * ms}},
			// Its first try fails.
			{{"kill:follower", 0, 7 * s}, {"drop:all/snapshot", 6 * s, 2500 * ms}},
		}},
		// The same node led before, and has entries that nobody else has.
		{needs(harness.FeatureRetention, featureElects), []scene{{{"partition:leader/alone", 0, 9 * s}}}},
		// A node dies just after it has cut off what it had flushed, and so does its successor.
		{needs(featureElects), []scene{
			{{"partition:leader/alone", 0, 3 * s}, {"kill@cut", s, s / 5}, {"partition:leader/alone", 5 * s, 3 * s}, {"power@cut", 6 * s, s / 5}},
		}},
		// A new start of the log has to outlive every process that knows it.
		{needs(harness.FeatureTrims), []scene{{{"kill:all", 0, 100 * ms}, {"kill:all", 3 * s, 100 * ms}, {"kill:all", 6 * s, 100 * ms}}}},
		// A node starts without one of its small files.
		{nil, []scene{
			{{"corrupt:follower/state", 0, 2 * s}},
			{{"corrupt:leader/state", 0, 2 * s}},
		}},
		// The others have to notice a backup of a node that has confirmed more since.
		{needs(featureThree), []scene{{{"corrupt:follower/backup", 0, 4 * s}}}},
		// A topic grows while a node is away, and all of them have to know that after a restart.
		{nil, []scene{{{"kill:follower", 0, 1500 * ms}, {"configure/grow", s / 2, 3 * s}, {"restart:all", 2 * s, s / 2}}}},
		// A change of the members has to outlive the entries that made it.
		{needs(harness.FeatureRetention, featureElects), []scene{
			{{"add:follower", 0, s / 2}, {"restart:all", 5 * s, s / 5}, {"kill:leader", 7 * s, 9 * s}},
		}},
		// A setting has to survive restarts, and to reach a node that was away.
		{nil, []scene{
			{{"kill:follower", 0, 1500 * ms}, {"configure", s / 2, 4 * s}, {"restart:all", 2500 * ms, s / 2}},
		}},
		// Much is on its way to the disks, and one tail after the other is torn.
		{nil, []scene{
			{{"slowdisk:all", 0, 4 * s}, {"power:follower", s / 2, s / 10}, {"power:follower", 1300 * ms, s / 10}, {"power:leader", 2100 * ms, s / 10}, {"power:all", 3500 * ms, s / 5}},
		}},
		// Reads fail while a node starts, and while its leader serves it and consumers.
		{nil, []scene{
			{{"unreadable:follower", 0, 1500 * ms}, {"power:follower", s / 5, s / 5}, {"unreadable:leader", 1400 * ms, 7 * s}},
		}},
		// They fail while a former leader compares its log, and cuts it.
		{needs(featurePromote), []scene{{{"partition:leader/alone", 0, 2 * s}, {"promote", s / 2, s}, {"unreadable:all", 1900 * ms, 3 * s}}}},
		// A node finds its log damaged, and has to know that after its next start, too.
		{nil, []scene{{{"corrupt:follower", 0, 3 * s}, {"kill:all", 50 * ms, s / 10}}}},
		// A damaged log is needed, because the other node that has its end is away.
		{needs(featureThree), []scene{
			{{"pause:follower", 0, 3 * s}, {"corrupt:leader", 2 * s, 7 * s}},
			{{"kill:follower", 0, 3 * s}, {"corrupt:leader", 30 * ms, 7 * s}},
			{{"pause:follower", 0, 5 * s}, {"corrupt:follower", 2 * s, 6 * s}, {"kill:leader", 2100 * ms, 4 * s}},
		}},
	}
}

// aimedAtLeaders test how leaders wait for followers, and how they are replaced.
func aimedAtLeaders() []repertoire {
	const s, ms = time.Second, time.Millisecond
	alone := scene{{"hold:all/append", 0, 6500 * ms}, {"wipe:leader", 5500 * ms, s}}
	// A leader wakes up among readers, and has not noticed that its time is over.
	wakes := scene{{"pause:leader/writing", 0, 1500 * ms}, {"pause:leader/writing", 3500 * ms, 2500 * ms}}
	return []repertoire{
		// A leader gives up waiting for its copies, and then loses its own.
		{needs(featurePromote), []scene{alone}},
		// Retries meet it in between, and have to hear what the lost answers said.
		{needs(harness.FeatureTimeout), []scene{{alone[0], {"drop:all/produced", 4 * s, 300 * ms}, alone[1]}}},
		// A batch's time is over while its copies are written, but not flushed.
		{needs(featureThree, featurePromote), []scene{
			{{"pause:follower", 0, 4 * s}, {"slowdisk:follower/hang", s / 10, 4 * s}, {"slowdisk:leader/hang", 4500 * ms, 4 * s}},
		}},
		// Answers are lost, and the retries meet the next leader.
		{needs(featurePromote), []scene{{{"drop:all/produced", 0, s}, {"transfer", s / 2, 2 * s}, {"promote", 3 * s, s}}}},
		// An operator names a follower that lags, by force if he must. Few seeds may have that.
		{needs(featurePromote), []scene{{{"pause:follower", 0, 2 * s}, {"kill:leader", 1800 * ms, 4 * s}, {"promote:follower", 2200 * ms, 2 * s}}}},
		// A leader is cut off while the next one still fetches from it, or while it has a lease.
		{needs(featureThree, featurePromote), []scene{
			{{"transfer", 0, 3 * s}, {"partition:leader/alone", 30 * ms, 3 * s}},
			{{"slow:follower", 0, 4 * s}, {"transfer", s, 3 * s}, {"partition:leader/alone", 1500 * ms, 3 * s}},
			// A promote loses a node halfway, and starts again.
			{{"kill@recorded", 0, 1500 * ms}, {"promote", 100 * ms, 4 * s}},
			{{"kill@recorded", 0, 3 * s}, {"transfer", 100 * ms, 2 * s}},
			// The old leader is back, with a node that has forgotten the new one, which is away.
			{{"partition:leader/alone", 0, 3 * s}, {"promote", 700 * ms, 1500 * ms}, {"kill:leader", 2500 * ms, 5 * s}, {"wipe:follower", 2700 * ms, 200 * ms}},
		}},
		{needs(featureElects), []scene{wakes}},
		// A leader starts again, and hears only from a follower that lags.
		{needs(featureThree, featurePromote), []scene{{{"kill:follower", 0, 1500 * ms}, {"kill:follower", s, 2500 * ms}, {"restart:leader", 1100 * ms, s / 5}}}},
		// Requests and answers are lost or late while a leader is replaced, and while a node returns.
		{needs(featurePromote), []scene{
			{{"partition:leader/alone", 0, 2 * s}, {"promote", s / 2, s}, {"drop:all/rare", 2 * s, 3 * s}},
			{{"hold:all/rare", 0, 4 * s}, {"transfer", s / 10, s}, {"promote", 2500 * ms, s}},
		}},
		{needs(featureElects), []scene{
			{{"drop:all/rare", 0, 5 * s}, {"partition:leader/alone", s / 10, 3 * s}},
			{{"kill:follower", 0, 3 * s}, {"hold:all/rare", 3 * s, 4 * s}, {"power:follower", 3500 * ms, s / 5}},
		}},
		{needs(harness.FeatureLease), []scene{
			wakes,
			{{"slow:all", 0, 5 * s}, {"transfer", s / 2, 2 * s}, {"partition:leader/alone", 900 * ms, 2500 * ms}},
			{{"hold:all/vote", 0, 600 * ms}, {"transfer", 100 * ms, s}, {"partition:leader/alone", 400 * ms, 2 * s}},
		}},
		// A leader returns without its unflushed messages, and a follower has them.
		{needs(harness.FeatureUnflushed, featurePromote), []scene{{{"power:leader", 0, s / 3}, {"promote", 3 * s, 2 * s}}}},
		// One node lags, one loses its tail, and the only one that has it is away during the promote.
		// The first is stopped cleanly: after a kill it would be in doubt, and would not count.
		{needs(harness.FeatureUnflushed, featurePromote, featureThree), []scene{
			{{"restart:follower", 0, 2 * s}, {"partition:leader/alone", 1500 * ms, 5 * s}, {"power:follower", 1520 * ms, s / 4}, {"promote", 3500 * ms, 2 * s}},
			{{"restart:follower", 0, 2 * s}, {"pause:follower", 1500 * ms, 7 * s}, {"power:leader", 1520 * ms, s / 4}, {"promote", 4500 * ms, 2 * s}},
			// Two nodes lose their tails, and neither may vouch for the other.
			{{"pause:follower", 0, 4 * s}, {"power:leader", 20 * ms, s / 4}, {"power:follower", 30 * ms, s / 4}},
		}},
		// A leader that was cut off answers consumers as a follower before it has cut its log.
		{needs(harness.FeatureFollowerReads, featureElects), []scene{
			{{"partition:leader/alone", 0, 4 * s}, {"slowdisk:all", 3 * s, 2 * s}},
		}},
		// The next leader gets retries of batches that it has, and does not know to be committed.
		{needs(featureElects), []scene{
			{{"slow:all", 0, 4 * s}, {"drop:all/produced", s / 2, s}, {"kill:leader", s, s}},
			// A leader whose disk has failed has to give way.
			{{"fsync:leader", 0, 9 * s}},
			// So has one whose disk is full, or hangs.
			{{"transfer", 0, s / 2}, {"full:leader", s, 7 * s}},
			{{"slowdisk:leader/hang", 0, 5 * s}},
		}},
	}
}

// aimedAtSync test who is in sync, and who may lead. While the followers' fetches are held back,
// they leave the ISR, but the controllers still hear them. A node that is down is no victim: to
// keep it out after its return, a scene holds back the answers instead.
func aimedAtSync() []repertoire {
	const s, ms = time.Second, time.Millisecond
	return []repertoire{
		// The last replica in sync loses what it had not flushed, and the eligible ones have it.
		{needs(harness.FeatureEligible, harness.FeatureUnflushed), []scene{
			{{"hold:all/appended", 0, 6500 * ms}, {"power:leader", 5500 * ms, s / 2}},
			{{"restart:leader", 0, 100 * ms}, {"hold:all/appended", 2 * s, 5500 * ms}, {"power@alone", 2 * s, s / 2}},
			// It is back before them. The first follower returns out of sync, as a controller.
			{{"restart:follower", 0, 1500 * ms}, {"restart:follower", s, 6 * s}, {"hold:all/append", 1300 * ms, 5500 * ms}, {"power:leader", 3500 * ms, s / 4}},
		}},
		// An eligible replica loses its disk or its tail, and then one of them has to lead.
		{needs(harness.FeatureEligible, featureThree), []scene{
			{{"hold:all/appended", 0, 9 * s}, {"wipe:follower", 5 * s, 200 * ms}, {"kill:leader", 7 * s, 3 * s}},
			{{"hold:all/appended", 0, 8 * s}, {"power:follower", 5 * s, 200 * ms}, {"kill:leader", 6 * s, 3 * s}},
		}},
		// The last replica in sync is away. Only an unclean election may replace it.
		{needs(harness.FeatureUnclean), []scene{{{"hold:all/appended", 0, 7 * s}, {"kill:leader", 5500 * ms, 4 * s}}}},
		{needs(featureInSync), []scene{
			{{"hold:all/appended", 0, 5500 * ms}, {"kill@alone", 0, 4 * s}},
			// The last replica in sync returns with an empty disk, after the controllers gave it up.
			{{"hold:all/appended", 0, 6 * s}, {"wipe:leader", 4500 * ms, 3500 * ms}},
			// A follower goes on fetching, and stores nothing.
			{{"full:follower", 0, 8 * s}},
			// Leaders follow each other, and each one writes what nobody else gets (KIP-279).
			{{"hold:all/append", 0, 900 * ms}, {"transfer", 200 * ms, s / 2}, {"transfer", 500 * ms, s / 2}, {"transfer", 800 * ms, s / 2}, {"transfer", 2 * s, s}},
			// A new leader has to do without followers that have never fetched from it.
			{{"hold:all/appended", 0, 8500 * ms}, {"transfer", 100 * ms, s / 2}},
			// A new leader loses its disk before anybody has fetched from it.
			{{"hold:all/appended", 0, s}, {"transfer", 100 * ms, s / 2}, {"wipe:leader", 700 * ms, 2 * s}},
			// A leader asks for another ISR, and does not get the answer.
			{{"pause:follower", 0, 3 * s}, {"drop:all/decided", 0, 5 * s}, {"pause@asked", 2500 * ms, 3 * s}},
			{{"pause:follower", 0, 3 * s}, {"drop:all/decided", 2900 * ms, 2 * s}},
			// A node registers with the controllers, and its first try arrives after its second.
			{{"hold:all/rare", 0, 6 * s}, {"restart:follower", s / 10, s / 10}, {"restart:follower", 2600 * ms, s / 10}},
			// Partitions move while their leader dies, and while the new replicas cannot fetch.
			{{"reassign:leader/swap", 0, 5 * s}, {"kill:leader", 2550 * ms, 2 * s}},
			{{"reassign/swap", 0, 6 * s}, {"hold:all/appended", 2800 * ms, 1500 * ms}, {"wipe:leader", 3600 * ms, s}},
			{{"pause:follower", 0, 4 * s}, {"reassign:leader", 3 * s, 2 * s}, {"kill:all", 5100 * ms, s / 2}},
			// The quorum grows and shrinks while a follower is out of sync, and then the leader dies.
			{{"configure/quorum", 0, 4 * s}, {"pause:follower", s / 2, 5 * s}, {"kill:leader", 5400 * ms, 2 * s}},
		}},
	}
}

// aimedAtSettings test what an operator changes under load.
func aimedAtSettings() []repertoire {
	const s, ms = time.Second, time.Millisecond
	return []repertoire{
		{needs(featureInSync), []scene{
			// The topic forbids unclean elections itself. A follower lacks committed messages, and the
			// last replicas in sync are away.
			{{"configure/election", 0, 9 * s}, {"restart:follower", 200 * ms, 1500 * ms}, {"hold:all/append", 1400 * ms, 7 * s}, {"kill:leader", 6200 * ms, 3 * s}},
			{{"configure/election", 0, 7 * s}, {"restart:follower", 200 * ms, 1500 * ms}, {"hold:all/append", 1400 * ms, 5 * s}, {"kill:isr", 2500 * ms, 4 * s}},
			// The quorum grows when a follower has long been away, and nothing else changes.
			{{"kill:follower", 0, 9 * s}, {"configure/quorum", 7 * s, 1500 * ms}},
			// An operator asks for the preferred leader while it lags.
			{{"transfer", 0, s / 2}, {"hold:all/appended", s / 2, 6500 * ms}, {"elect", 3500 * ms, s / 2}, {"elect", 6 * s, s / 2}},
		}},
		// A topic begins to flush, and its disks are slow.
		{needs(featureInSync, harness.FeatureUnflushed), []scene{
			{{"configure/flush", 0, 8 * s}, {"slowdisk:all", s, 4 * s}, {"transfer", 6 * s, s}},
			// The other topics do not flush, and lose their tails.
			{{"configure/flush", 0, 6 * s}, {"power:follower", 2 * s, s / 4}, {"power:follower", 4 * s, s / 4}},
		}},
	}
}

// aimedAtHangs look for state that a node should have reset. Such a node hangs or lags until its
// next restart.
func aimedAtHangs() []repertoire {
	const s, ms = time.Second, time.Millisecond
	return []repertoire{
		// One node stays away, and the other two have to find each other again without it.
		{needs(featureThree), []scene{
			{{"kill:follower", 0, 9 * s}, {"restart:leader", s, 100 * ms}},
			{{"kill:follower", 0, 9 * s}, {"kill:follower", s, 100 * ms}},
		}},
		{needs(featureElects), []scene{
			// A leader loses its term with writes under way, cuts them, and soon leads again.
			{{"partition:leader/alone", 0, 1500 * ms}, {"transfer", 2 * s, s}, {"transfer", 2500 * ms, s}, {"partition:leader/alone", 4 * s, 1500 * ms}, {"transfer", 6 * s, s}},
			// Every leader loses its term, and one of them wins the next.
			{{"hold:all/appended", 0, 1500 * ms}, {"hold:all/append", 3 * s, 1500 * ms}, {"hold:all/append", 6 * s, 1500 * ms}},
			// A transfer fails, and the leader stays: its follower gets no votes, or cannot catch up.
			// Each transfer draws its follower anew, so there are several.
			{
				{"hold:all/vote", 0, 3 * s}, {"transfer", 100 * ms, s / 2}, {"partition:follower/alone", 4 * s, 4 * s},
				{"transfer", 4100 * ms, s / 2}, {"transfer", 5300 * ms, s / 2}, {"transfer", 6500 * ms, s / 2},
			},
		}},
		// A leader with a long tail of its own returns just when its successor is gone.
		{needs(featureThree, featureElects), []scene{
			{{"partition:leader/alone", 0, 2500 * ms}, {"kill:leader", 2400 * ms, 6 * s}},
		}},
		{needs(featureThree, featurePromote), []scene{
			{{"partition:leader/alone", 0, 4 * s}, {"promote", 3200 * ms, s / 2}, {"kill:leader", 3900 * ms, 4 * s}, {"pause:follower", 3900 * ms, 100 * ms}, {"promote", 4200 * ms, 3 * s}},
		}},
		{needs(featurePromote), []scene{
			{{"partition:leader/alone", 0, 4 * s}, {"promote", 2500 * ms, s}, {"transfer", 5 * s, 2 * s}},
		}},
		{needs(featureInSync), []scene{
			// Leaders that were frozen have to go on watching their followers.
			{{"pause:all", 0, 3500 * ms}, {"hold:all/appended", 5 * s, 8 * s}},
			// A follower dies while its leader asks to have it back in sync.
			{{"pause:follower", 0, 4 * s}, {"slow:controller", 3 * s, 3 * s}, {"kill:follower", 4100 * ms, 9 * s}},
			// One node is away for so long that the others must do without it.
			{{"kill:controller", 0, 12 * s}},
			// Leaders take turns, and each one writes what the other does not get (KIP-279).
			{{"hold:all/append", 0, 3 * s}, {"transfer", 600 * ms, s / 4}, {"transfer", 1200 * ms, s / 4}, {"transfer", 1800 * ms, s / 4}, {"transfer", 2400 * ms, s / 4}},
		}},
		// An eligible replica stays away while the others commit again, and then they are gone.
		{needs(harness.FeatureEligible, featureThree), []scene{
			{{"hold:all/appended", 0, 4 * s}, {"pause:follower", 3500 * ms, 4 * s}, {"kill:isr", 5 * s, 6 * s}},
		}},
		// Most nodes lose what they had not flushed, and go on without the one that has it.
		{needs(harness.FeatureUnflushed, featureElects), []scene{
			{{"pause:leader", 0, 4 * s}, {"power:follower", 10 * ms, s / 4}, {"power:follower", 20 * ms, s / 4}},
			// They lose more, and it leads again before as much is written anew.
			{
				{"slowdisk:all/hang", 0, 2 * s}, {"pause:leader", 1600 * ms, 2 * s}, {"power:follower", 1610 * ms, s / 4}, {"power:follower", 1620 * ms, s / 4},
				{"transfer", 4 * s, s / 2}, {"transfer", 4400 * ms, s / 2},
			},
		}},
	}
}
