package targetfile

import (
	"cmp"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/harness/target/internal/exempt"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/output/usage"
)

// A guarantee has a name such as "majority-flushed". The first half says which nodes have an
// acknowledged message, and the second whether it is on disk, in a file, or perhaps only in memory.
// With "buffered", it survives only a clean shutdown. With "leader" and "async", only the leader has
// it, but "async" also allows its loss in any failover. A count, as in "2-flushed", includes the
// leader. An auxiliary node is one that is not a broker, such as a database.
const (
	ackLeader    = "leader"
	ackAsync     = "async"
	ackMajority  = "majority"
	ackAll       = "all"
	ackAuxiliary = "auxiliary"
)

const optReplicationFactor = "replication.factor"

// powerLoss is the value of the key restarts-after.
const powerLoss = "power-loss"

const (
	storageFlushed  = "flushed"
	storageWritten  = "written"
	storageCached   = "cached"
	storageBuffered = "buffered"
)

// guaranteeNames returns the valid guarantee names. Those with the count 2 stand for any count.
func (d *definition) guaranteeNames() (names []string) {
	for _, ackLevel := range []string{ackLeader, ackAsync, ackMajority, ackAll, "2", ackAuxiliary} {
		if ackLevel != ackAuxiliary || len(d.Auxiliary) > 0 {
			for _, storage := range []string{storageFlushed, storageCached, storageWritten, storageBuffered} {
				names = append(names, ackLevel+"-"+storage)
			}
		}
	}
	return names
}

var countPrefix = regexp.MustCompile(`^([2-9]|[1-9][0-9])-`) // a single copy is "leader" or "async"

func (d *definition) isGuarantee(name string) bool {
	return slices.Contains(d.guaranteeNames(), countPrefix.ReplaceAllString(name, "2-"))
}

// parseObservers returns the brokers in a list that is separated by commas or spaces.
func parseObservers(list string, nodes int) (observers []harness.NodeID, err error) {
	for _, name := range strings.Fields(strings.ReplaceAll(list, ",", " ")) {
		number, _ := strconv.Atoi(name[1:]) // 0 is rejected too
		id := target.NodeName(number)
		if number < 1 || number > nodes || string(id) != name {
			return nil, fmt.Errorf("observer %q is not a node (want n1 to n%d)", name, nodes)
		}
		observers = append(observers, id)
	}
	slices.Sort(observers)
	return slices.Compact(observers), nil
}

// observerList returns the value of the observers option. Without the key, an option of that name is the
// file's own.
func (d *definition) observerList(c target.Config) string {
	if d.Observers.IsZero() {
		return ""
	}
	return c.Options[optObservers]
}

// observers returns the brokers whose copies do not count. c has the effective options.
func (d *definition) observers(c target.Config) []harness.NodeID {
	observers, _ := parseObservers(d.observerList(c), maxNodes) // guarantee reports the error
	return observers
}

// replicas returns the number of brokers whose copies of a message count.
func (d *definition) replicas(c target.Config) int {
	voters := c.Nodes - len(d.observers(c))
	if factor, err := strconv.Atoi(c.Options[optReplicationFactor]); err == nil && factor > 0 &&
		slices.Contains(d.protocol.Options, optReplicationFactor) {
		return min(voters, factor)
	}
	return voters
}

// requiredCopies returns how many brokers, including the leader, have an acknowledged message, and whether
// they have flushed it. c has the effective options.
func (d *definition) requiredCopies(c target.Config) (copies int, flushed bool) {
	ackLevel, durability, _ := strings.Cut(c.Options[optGuarantee], "-")
	copies, _ = strconv.Atoi(ackLevel) // 0 for a name
	replicas := d.replicas(c)
	return max(1, copies, map[string]int{ackMajority: replicas/2 + 1, ackAll: replicas}[ackLevel]), durability == storageFlushed
}

// checkCounts returns an error if the cluster is too small for its observers or its guarantee.
func (d *definition) checkCounts(c target.Config) error {
	if _, err := parseObservers(d.observerList(c), c.Nodes); err != nil {
		return fmt.Errorf("--nodes %d: %w", c.Nodes, err)
	}
	if copies, _ := d.requiredCopies(c); copies > d.replicas(c) {
		return fmt.Errorf("the guarantee %s needs more copies: of %d nodes, only %d have one that counts",
			c.Options[optGuarantee], c.Nodes, d.replicas(c))
	}
	return nil
}

// guarantee returns the guarantee that the file names, for target.Target.Promise. The built-in
// target for the file's protocol determines the semantics of reads and retries, but not when
// messages may be lost.
func (d *definition) guarantee(c target.Config) (p contract.Promise, err error) {
	name := c.Options[optGuarantee]
	if !d.isGuarantee(name) {
		return p, usage.Unknown(optGuarantee, name, d.guaranteeNames())
	}
	clients, err := d.clientConfig(c)
	if err = cmp.Or(err, d.checkCounts(c)); err != nil {
		return p, err
	}
	if p, err = d.protocol.Target.Promise(clients); err != nil {
		return p, err
	}
	if p.Queue, err = d.Queue.parse(c.Options); err != nil {
		return p, err
	}
	p.Queue.Subscribes, p.Queue.DurableRemovals = d.protocol.Custom, d.protocol.Custom // see systems.QueueConn
	ackLevel, durability, _ := strings.Cut(name, "-")
	isInFile := durability == storageFlushed || durability == storageWritten
	p.Buffered = durability == storageBuffered
	storage := contract.Flushed
	if durability != storageFlushed {
		storage = contract.Cached
	}
	replicas := d.replicas(c)
	electsLeaders := d.electionTimeout > 0 || !d.protocol.Custom && !p.Promoted
	for _, n := range d.observers(c) {
		p.Observers = append(p.Observers, string(n))
	}
	p.Copies, _ = d.requiredCopies(c)
	p.Acked, p.Visible = &contract.Durability{}, contract.Durability{}
	if isInFile {
		*p.Acked = storage.On(p.Copies)
	}
	p.Acked.Auxiliary, p.Acked.OfVoters = ackLevel == ackAuxiliary, ackLevel == ackMajority
	p.Acked.OnLeader = d.protocol.LeaderResponds && (ackLevel == ackLeader || ackLevel == ackAsync)
	brokerRule := contract.Copies(p.Copies, storage).Named(replicasDamaged)
	auxiliaryRule := contract.Doubtful(contract.OneCopy(contract.Flushed)).Named(auxiliaryDamaged)
	switch {
	case ackLevel == ackAuxiliary:
		brokerRule, auxiliaryRule = contract.All(), contract.OneCopy(storage).Named(storeDamaged)
	case ackLevel == ackLeader:
		brokerRule = contract.All(damagedLeaderRule(storage).ThroughDamage(), forcedPromotionRule)
	case ackLevel == ackAsync && c.Nodes-len(p.Observers) > 1:
		brokerRule = contract.All(brokerRule,
			contract.OnFailover(contract.AckFull).Named(asyncFailover).Named(failoverWithoutFault), forcedPromotionRule)
	case ackLevel != ackMajority && p.Copies == replicas:
		brokerRule = contract.All(brokerRule, incompletePromotionRule(storage, p.Observers))
	case ackLevel == ackMajority || electsLeaders:
		brokerRule = contract.All(brokerRule, exempt.LaggingVoterRule(storage, laggingVoter), forcedPromotionRule)
	default:
		brokerRule = contract.All(brokerRule, forcedPromotionRule)
	}
	observers := p.Observers
	writers := quorum{p.Copies, replicas, observers, electsLeaders}
	if ackLevel != ackAuxiliary {
		brokerRule = contract.All(brokerRule, writers.smallerGroupRule(ackLevel, storage))
	}
	lossRule := contract.All(d.restrictRule(brokerRule, false), d.restrictRule(auxiliaryRule, true))
	p.Permitted = contract.All(
		func(f contract.Facts) []contract.Permit { return lossRule(f.Without(f.Unpromoted(observers))) },
		d.outageRule(ackLevel, storage, writers),
		writers.failedStepRule,
	)
	p.Silences, p.Offsets.Silences, p.Offsets.Log, p.TxnLog, p.Transactional = nil, nil, nil, nil, nil
	p.AckersServe = false // another server may separate its read and write paths
	p.StepsDown = 0       // that limit depends on the built-in server's timers
	p.NeedsHelpers, p.Unflushed = len(d.Auxiliary) > 0, 0
	p.RestartsAfterPowerLoss = d.Restarts.text == powerLoss
	p.MayFailStop = c.Nodes > 1 || p.NeedsHelpers
	server := node{Command: d.Broker.Command, Env: d.Broker.Env, Files: d.Broker.Files} // without format and rejoin
	p.InitializesOnce = slices.ContainsFunc([]string{"empty", "bootstrap", "join"}, server.uses)
	p.SnapshotsOnly, p.FencesWiped = false, false
	if d.protocol.Custom {
		p.Promoted = !electsLeaders && ackLevel != ackMajority && ackLevel != ackAsync
	}
	// A built-in client may ask another node for the epoch, an auxiliary node may store it, and a single node needs none.
	ownsEpoch := d.protocol.Custom && len(d.Auxiliary) == 0
	hasTerms := ownsEpoch && ackLevel == ackMajority && replicas > 1
	p.WritesEpoch, p.SyncsEpoch = hasTerms && isInFile, hasTerms && durability == storageFlushed
	p.Restarts, p.Replaces = max(p.Restarts, d.startTimeout), max(p.Replaces, 2*d.electionTimeout)
	if d.statesReads() {
		err = d.stateReads(&p, c.Options[optReads])
	}
	return p, err
}

// restrictRule applies a rule only to disk damage on auxiliary nodes or, if auxiliary is false,
// only to disk damage on brokers.
func (d *definition) restrictRule(rule contract.Rule, auxiliary bool) contract.Rule {
	return func(f contract.Facts) []contract.Permit {
		f.Damages = slices.DeleteFunc(slices.Clone(f.Damages), func(damage contract.Damage) bool {
			_, isAuxiliary := d.Auxiliary[damage.Node]
			return isAuxiliary != auxiliary
		})
		return rule(f)
	}
}

func damagedLeaderRule(s contract.Storage) contract.Rule {
	return func(f contract.Facts) []contract.Permit {
		return leaderLostData.Permits(f.DamageSpans(func(d *contract.Damage) bool {
			return s.Destroys(d) && (d.Led || d.Harm == histories.HarmBits && f.LedLater(d))
		}))
	}
}

func forcedPromotionRule(f contract.Facts) []contract.Permit {
	return laggingReplicaPromoted.Permits(f.PromoteSpans(func(p *contract.Promotion) bool { return !p.Safe }))
}

// failedStepRule leaves it unspecified whether a node stays down while the user's own step for it fails.
// The whole group may then stall only if it cannot write without those nodes and the destroyed ones.
func (q quorum) failedStepRule(f contract.Facts) []contract.Permit {
	missing := slices.Clone(f.FailedSteps)
	for i := range f.Damages {
		if d := &f.Damages[i]; d.Until == math.MaxInt64 && contract.Flushed.Destroys(d) {
			missing = append(missing, d.Node)
		}
	}
	slices.Sort(missing)
	missing = slices.DeleteFunc(slices.Compact(missing), func(node string) bool { return slices.Contains(q.observers, node) })
	var spans []contract.Span
	for _, node := range f.FailedSteps {
		isLeader := len(f.Promotions) > 0 && f.Promotions[len(f.Promotions)-1].Leader == node
		reason := contract.StallReason{Node: node, Cause: histories.CauseOperator, Needed: isLeader || q.replicas-len(missing) < q.copies}
		spans = append(spans, contract.Span{Group: contract.AnyGroup, Until: math.MaxInt64, StallReason: reason})
	}
	return stepFailed.Permits(spans)
}

// incompletePromotionRule is forcedPromotionRule if every replica has every acknowledged message. Only a
// damaged replica or an observer can then lack one.
func incompletePromotionRule(s contract.Storage, observers []string) contract.Rule {
	return func(f contract.Facts) []contract.Permit {
		return laggingReplicaPromoted.Permits(f.PromoteSpans(func(p *contract.Promotion) bool {
			wasDamaged := slices.ContainsFunc(f.Damages, func(d contract.Damage) bool {
				return d.Node == p.Leader && s.Destroys(&d) && d.From <= p.Done && d.Until >= p.From
			})
			return !p.Safe && (wasDamaged || slices.Contains(observers, p.Leader))
		}))
	}
}

// quorum describes the brokers that a write needs.
type quorum struct {
	copies, replicas int
	observers        []string
	electsLeaders    bool
}

// needs reports whether writes may stall without a damaged broker, given the others that match. isReplaced
// means that another broker has replaced it permanently.
func (q quorum) needs(f contract.Facts, ackLevel string, d *contract.Damage, matches func(*contract.Damage) bool, isReplaced bool) bool {
	observers := f.Unpromoted(q.observers)
	if slices.Contains(observers, d.Node) {
		return false
	}
	f = f.Without(observers)
	members, damaged := len(f.Members[d.Group])-removedBeside(&f, d, matches), len(f.Beside(d, matches))
	intact := min(members, q.replicas) - damaged
	switch {
	case ackLevel == ackMajority:
		return 2*damaged >= members
	case isReplaced && !q.electsLeaders:
		return intact < q.copies
	case q.copies == 1:
		return true
	case q.electsLeaders: // an election must reach one of the copies of every message
		return intact < max(q.copies, q.replicas-q.copies+1)
	}
	return intact < q.copies || d.Led || f.LedLater(d)
}

// outageRule allows a node with a destroyed disk to stay down. A node that flushes acknowledged
// messages must also restart after an incomplete write, or else they would not survive a power loss.
// For any other node that is unspecified, unless the file promises a restart. So is whether a node
// resumes after its disk returned errors.
func (d *definition) outageRule(ackLevel string, storage contract.Storage, q quorum) contract.Rule {
	stallRule := func(exemption contract.Definition, matches func(*contract.Damage) bool, cause histories.Cause) contract.Rule {
		return func(f contract.Facts) []contract.Permit {
			stalls := func(finalLeader string) []contract.Span {
				return f.Stalls(matches, contract.StallReason{Cause: cause, Lasts: true}, func(damage *contract.Damage) bool {
					_, auxiliary := d.Auxiliary[damage.Node]
					return auxiliary || q.needs(f, ackLevel, damage, matches, finalLeader != "" && finalLeader != damage.Node)
				})
			}
			spans := stalls("")
			if n := len(f.Promotions); n > 0 { // the last promotion ends the need for an earlier leader
				promoted := f.PromoteSpans(func(*contract.Promotion) bool { return true })[n-1].Until
				for i := range spans {
					spans[i].Until = min(spans[i].Until, promoted)
				}
				spans = slices.DeleteFunc(spans, func(s contract.Span) bool { return s.Until < s.From })
				spans = append(spans, stalls(f.Promotions[n-1].Leader)...)
			}
			return exemption.Permits(spans)
		}
	}
	flushes := func(node string) bool {
		_, auxiliary := d.Auxiliary[node]
		return storage == contract.Flushed && auxiliary == (ackLevel == ackAuxiliary)
	}
	failedWrites := func(damage *contract.Damage) bool { return damage.Harm == histories.HarmWrites }
	mayNotRestart := func(damage *contract.Damage) bool {
		lostUnflushed := damage.LostUnflushed() && d.Restarts.text != powerLoss
		return (lostUnflushed || failedWrites(damage)) && !flushes(damage.Node)
	}
	return contract.All(
		stallRule(needsReplacement, contract.Flushed.Destroys, ""),
		stallRule(incompleteWrite, mayNotRestart, ""),
		stallRule(incompleteWrite, failedWrites, histories.CauseDisk),
	)
}
