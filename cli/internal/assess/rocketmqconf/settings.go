// Package rocketmqconf derives each RocketMQ master's settings from users' files. Defaults are
// those of the classes MessageStoreConfig and ControllerConfig.
package rocketmqconf

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/cli/internal/assess/configfile"
	"github.com/assay-project/assay/cli/internal/assess/derive"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/harness/target/rocketmq"
)

const keyPeers, slaveRole = "dLegerPeers", "SLAVE"

// ReadSettings implements target.Target.ReadSettings. Each broker that can be a master is evaluated alone.
func ReadSettings(files []target.UserFile, version string) (*target.Settings, error) {
	return derive.ReadSettings(files, configfile.RocketMQ, version, func(input *configfile.Input) (*target.Settings, error) {
		return deriveSettings(input, version)
	})
}

func deriveSettings(input *configfile.Input, version string) (*target.Settings, error) {
	scopes := input.Scopes
	var builders []*derive.Builder
	for i := range scopes {
		scope := &scopes[i]
		if mayBeMaster(*scope) {
			m := masterConfigReader{Builder: derive.New(scope.String()), scope: scope, allScopes: scopes}
			m.read(version)
			builders = append(builders, m.Builder)
		} else if scope.Kind == configfile.Broker && !slices.ContainsFunc(brokerGroup(scopes, scope), mayBeMaster) {
			return nil, fmt.Errorf("%s is a slave: give its master's file, which decides what is acknowledged", scope)
		}
	}
	if len(builders) == 0 {
		return nil, fmt.Errorf("%s is not a broker: add a master's broker.conf", scopes[0])
	}
	return derive.Join(input, builders)
}

func mayBeMaster(s configfile.Scope) bool {
	elected := strings.EqualFold(s.Values[rocketmq.KeyDLedger].Text, "true") || strings.EqualFold(s.Values[rocketmq.KeyControllerMode].Text, "true")
	return s.Kind == configfile.Broker && (elected || s.Values[rocketmq.OptRole].Text != slaveRole)
}

// brokerGroup returns the brokers that replicate the same log as the given one, including itself.
func brokerGroup(all []configfile.Scope, broker *configfile.Scope) []configfile.Scope {
	return slices.DeleteFunc(slices.Clone(all), func(s configfile.Scope) bool {
		a, b := s.Values["brokerClusterName"].Text, broker.Values["brokerClusterName"].Text
		otherCluster := a != b && a != "" && b != ""
		return s.Kind != configfile.Broker || otherCluster || s.Values["brokerName"].Text != broker.Values["brokerName"].Text
	})
}

// masterConfigReader derives the settings of one master.
type masterConfigReader struct {
	*derive.Builder
	scope     *configfile.Scope
	allScopes []configfile.Scope
}

func (m masterConfigReader) read(versionFlag string) {
	reader := m.scope.Reader()
	reader.RejectTrailingSpace(rocketmq.OptRole, rocketmq.OptFlush, rocketmq.OptInSync, rocketmq.OptMinInSync, rocketmq.OptAllAck, rocketmq.OptUncleanElection,
		rocketmq.KeyControllerMode, rocketmq.KeyDLedger, rocketmq.KeyAutoInSync, rocketmq.KeyActingMaster, rocketmq.KeyDuplication, rocketmq.KeyTransientStorePool)
	m.Err = reader.Err()
	m.ApplyStorage(m.scope, contract.SizeNone, rocketmq.PersistentStorage().Text())
	version4 := target.Config{Options: rocketmq.Fields{target.OptVersion: "4.9.7", rocketmq.OptInSync: "2"}}
	if m.Apply(derive.Version(m.scope, versionFlag, rocketmq.DefaultVersion, version4)) == rocketmq.DefaultVersion {
		delete(m.Options, target.OptVersion)
	}
	switch {
	case m.readEnabled(rocketmq.KeyDLedger):
		m.readDLedgerMode()
		return
	case m.readEnabled(rocketmq.KeyControllerMode):
		m.readControllerMode()
	default:
		m.readMasterSlaveMode()
	}
	if m.readEnabled(rocketmq.KeyDuplication) {
		m.Notef("with %s, a master does not wait for any slave", rocketmq.KeyDuplication)
		rocketmq.DisableSlaveAcks(m.Mode, m.Options)
	}
	flushes := []string{rocketmq.AsyncFlush, rocketmq.SyncFlush}
	flush := derive.Rule{
		Key:           rocketmq.OptFlush,
		Option:        rocketmq.OptFlush,
		Default:       rocketmq.AsyncFlush,
		AllowedValues: flushes,
		CaseSensitive: true,
		Plausible:     flushes,
	}
	if m.Apply(m.Read(flush, m.scope)) == rocketmq.AsyncFlush && m.readEnabled(rocketmq.KeyTransientStorePool) {
		m.Exposures = append(m.Exposures, target.Exposure{
			Scenarios: []string{contract.LeaderDies}, Size: contract.SizeUnflushed,
			Reason: "with " + rocketmq.KeyTransientStorePool + ", acknowledged messages may be only in the broker's own memory",
			Remedy: rocketmq.NoTransientStorePool().Text(),
		})
	}
}

// readEnabled reads a boolean property that defaults to false, and records it if the file sets it.
func (m masterConfigReader) readEnabled(key string) bool {
	rule := derive.Rule{Key: key, Default: "false", AllowedValues: []string{"false", "true"}}
	if key != rocketmq.KeyDLedger && key != rocketmq.KeyControllerMode { // no mode is the weakest in every failure
		rule.Plausible = []string{"true"}
	}
	s := m.Read(rule, m.scope)
	return s.File != "" && m.Apply(s) == "true"
}

func (m masterConfigReader) readReplicaCount(key, option string) target.Setting {
	return m.Read(derive.Rule{Key: key, Option: option, Default: "1", Plausible: []string{"1", "2"}}, m.scope)
}

func (m masterConfigReader) readDLedgerMode() {
	m.Mode = rocketmq.ModeDLedger
	peers := m.scope.Values[keyPeers]
	s := derive.FileSetting("brokers in "+keyPeers, peers)
	s.Option, s.Value = target.OptNodes, strconv.Itoa(len(strings.Fields(strings.ReplaceAll(peers.Text, ";", " "))))
	if s.Value == "0" || peers.Unresolved != "" {
		s.Value = "3"
		derive.Rule{Option: target.OptNodes, Plausible: []string{"1"}}.MarkAssumed(&s, "the file does not list the peers")
	}
	m.Apply(s)
	if m.scope.Values[rocketmq.OptFlush].Text == rocketmq.SyncFlush {
		m.Notef("DLedger ignores %s", rocketmq.OptFlush)
	}
}

func (m masterConfigReader) readControllerMode() {
	m.Mode = rocketmq.ModeController
	inSync, minInSync :=
		m.Apply(m.readReplicaCount(rocketmq.OptInSync, rocketmq.OptInSync)), m.Apply(m.readReplicaCount(rocketmq.OptMinInSync, rocketmq.OptMinInSync))
	m.deriveGroupSize(max(derive.ParseCount(inSync), derive.ParseCount(minInSync)))
	boolean := func(key string, weakestFirst ...string) derive.Rule {
		return derive.Rule{Key: key, Option: key, Default: "false", AllowedValues: weakestFirst, Plausible: weakestFirst}
	}
	m.Apply(m.Read(boolean(rocketmq.OptAllAck, "false", "true"), m.scope))

	// Any controller may be the active one, so the least safe value applies.
	rule := boolean(rocketmq.OptUncleanElection, "true", "false")
	unclean := m.Read(rule, m.scope)
	rule.MarkAssumed(&unclean, "the controller's file decides this setting and was not given")
	for i := range m.allScopes {
		if m.allScopes[i].Kind == configfile.Controller {
			if unclean = m.Read(rule, &m.allScopes[i]); unclean.Value == "true" {
				break
			}
		}
	}
	m.Apply(unclean)
}

func (m masterConfigReader) readMasterSlaveMode() {
	m.Mode = rocketmq.ModeMasterSlave
	roles := []string{rocketmq.AsyncMaster, rocketmq.SyncMaster, slaveRole}
	rule := derive.Rule{
		Key:           rocketmq.OptRole,
		Option:        rocketmq.OptRole,
		Default:       rocketmq.AsyncMaster,
		AllowedValues: roles,
		CaseSensitive: true,
		Plausible:     roles[:2],
	}
	role := m.Apply(m.Read(rule, m.scope))
	if rocketmq.IsBeforeV5(m.Options) {
		m.deriveGroupSize(1)
		return
	}
	inSync := m.readReplicaCount(rocketmq.OptInSync, rocketmq.OptInSync)
	m.deriveGroupSize(derive.ParseCount(inSync.Value))
	if role == rocketmq.SyncMaster && inSync.Source == target.FromDefault {
		m.Notef("in RocketMQ 5, a %s without %s=2 does not wait for any slave", rocketmq.SyncMaster, rocketmq.OptInSync)
	}
	if m.readEnabled(rocketmq.KeyAutoInSync) {
		if !m.readEnabled(rocketmq.KeyActingMaster) {
			m.Notef("%s has no effect without %s", rocketmq.KeyAutoInSync, rocketmq.KeyActingMaster)
		} else if minInSync := m.readReplicaCount(rocketmq.OptMinInSync, rocketmq.OptInSync); derive.ParseCount(minInSync.Value) < derive.ParseCount(inSync.Value) {
			m.Notef("with %s, a master whose slaves lag waits for only %s=%s", rocketmq.KeyAutoInSync, rocketmq.OptMinInSync, minInSync.Value)
			inSync = minInSync
		}
	}
	m.Apply(inSync)
}

// deriveGroupSize derives the number of brokers in the master's group, which is at least minSize.
func (m masterConfigReader) deriveGroupSize(minSize int) {
	rule := derive.Rule{Key: rocketmq.KeyTotalReplicas, Option: target.OptNodes, Default: "1", Plausible: []string{"1", "3"}}
	s := m.Read(rule, m.scope)
	slaves := slices.DeleteFunc(brokerGroup(m.allScopes, m.scope), mayBeMaster)
	if s.Source != target.FromFile || derive.ParseCount(s.Value) < max(minSize, 1+len(slaves)) {
		size := max(minSize, 1+len(slaves), derive.ParseCount(s.Value))
		onlyContainer := m.scope.Values[configfile.KeyInstances].Text == "1" && len(brokerGroup(m.allScopes, m.scope)) == 1
		if !onlyContainer || m.Mode != rocketmq.ModeMasterSlave {
			size = max(size, 2)
		}
		s = target.Setting{Name: "brokers in the group", Value: strconv.Itoa(size), Option: target.OptNodes}
		if len(slaves) > 0 && size == 1+len(slaves) {
			s.Source, s.File, s.Line = target.FromFile, slaves[0].At.File, slaves[0].Values[rocketmq.OptRole].At.Line
		} else {
			rule.MarkAssumed(&s, "the files do not say how many slaves the master has")
		}
	}
	m.Apply(s)
}
