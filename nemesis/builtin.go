package nemesis

import (
	"slices"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
)

// Builtin returns the built-in faults. The caller owns the slice.
//
// In each definition, Roles are the ways to select nodes ("kill:leader"), Shapes are the variants
// ("partition/ring"), and Moments are the node events that can trigger the fault ("kill@led"). Harm
// is the data that the fault may destroy, and Traits describe how it acts.
func Builtin() []Kind {
	return slices.Concat(processKinds(), diskKinds(), networkKinds(), messageKinds(), []Kind{clockKind()}, operatorKinds())
}

// processTriggers returns the triggers that process faults support.
func processTriggers() []harness.Moment {
	return append(harness.Moments(), harness.MomentBegun, harness.MomentAsked, harness.MomentAlone, harness.MomentRare)
}

// processKinds returns the process and machine faults.
func processKinds() []Kind {
	return []Kind{
		{
			Info: Info{
				Name: "kill", Moments: processTriggers(), Kind: Instant, Roles: Roles(),
				Doc: "kill the process with SIGKILL; the page cache survives",
			},
			Harm:    histories.HarmNone,
			Downs:   true,
			Build:   newKill,
			crashes: true,
		},
		{
			Info: Info{
				Name: "pause", Moments: processTriggers(), Kind: Lasting,
				Roles: Roles(), Shapes: []string{variantAnytime, variantWriting},
				Doc: "pause the process, then resume it",
			},
			Harm:    histories.HarmNone,
			Freezes: true,
			Build:   newPause,
		},
		{
			Info: Info{
				Name: "power", Moments: processTriggers(), Kind: Instant, Roles: Roles(),
				Doc: "cut the power: the process dies, and unflushed data and directory entries are lost",
			},
			Harm:    histories.HarmUnsynced,
			Downs:   true,
			Build:   newPower,
			crashes: true,
		},
		{
			Info: Info{
				Name: "restart", Moments: processTriggers(), Kind: Instant, Roles: Roles(),
				Doc: "stop the process with SIGTERM and restart it",
			},
			Harm:     histories.HarmNone,
			Downs:    true,
			Restarts: true,
			Traits:   histories.StopsCleanly,
			Build:    newRestart,
		},
		upgradeKind(),
	}
}

// diskKinds returns the disk faults.
func diskKinds() []Kind {
	rare := []harness.Moment{harness.MomentRare}
	return []Kind{
		{
			Info: Info{
				Name: "corrupt", Kind: Instant, Roles: Roles(), Shapes: []string{variantLog, variantState, variantBackup},
				Doc: "corrupt, truncate or delete the log, delete a metadata file, or restore an old backup; " +
					"the node is restarted and then repaired",
			},
			Harm: histories.HarmBits,
			ShapeTraits: map[string]histories.Traits{
				variantState: histories.LosesMetadata, variantBackup: histories.RestoresBackup,
			},
			Build: newCorrupt,
		},
		{
			Info: Info{
				Name: "fsync", Moments: rare, Kind: Lasting, Roles: Roles(), Shapes: []string{variantEvery, variantPages},
				Doc: "fail every fsync, or those that cover several pages",
			},
			Traits: histories.FailsSyncs,
			Harm:   histories.HarmWrites,
			Build:  newFsync,
		},
		{
			Info:  Info{Name: "full", Moments: rare, Kind: Lasting, Roles: Roles(), Doc: "fill the disk"},
			Harm:  histories.HarmWrites,
			Build: newFull,
		},
		{
			Info:   Info{Name: "unreadable", Moments: rare, Kind: Lasting, Roles: Roles(), Doc: "fail some or all disk reads"},
			Harm:   histories.HarmWrites,
			Traits: histories.FailsReads,
			Build:  newUnreadable,
		},
		{
			Info: Info{
				Name: "slowdisk", Kind: Lasting, Roles: Roles(), Shapes: []string{variantLate, variantHang},
				Doc: "delay each fsync by 5 ms to 2 s and each write slightly, or make fsync hang",
			},
			Harm:        histories.HarmNone,
			Traits:      histories.DelaysDisk,
			ShapeTraits: map[string]histories.Traits{variantHang: histories.HangsDisk},
			Build:       newSlowDisk,
		},
		{
			Info: Info{
				Name: "wipe", Kind: Instant, Roles: Roles(),
				Doc: "kill the process and erase its disk; a leader is replaced before it restarts empty",
			},
			Harm:  histories.HarmDisk,
			Downs: true,
			Build: newWipe,
		},
	}
}

// networkKinds returns the network faults.
func networkKinds() []Kind {
	return []Kind{
		{
			Info: Info{
				Name: "loss", Kind: Lasting, Roles: Roles(), Shapes: []string{variantPackets, variantConnections},
				Doc: "drop 5 to 20% of the node's packets, or most packets on every third connection",
			},
			Harm:   histories.HarmNone,
			Traits: histories.DropsPackets,
			Build:  newLoss,
		},
		{
			Info: Info{
				Name: "partition", Kind: Lasting, Roles: Roles(),
				Shapes: []string{variantHalves, variantAlone, variantOneWay, variantRing, variantBridge}, Clients: true,
				Doc: "partition the network between nodes; " + withClients + " also partitions the clients",
			},
			Harm:        histories.HarmNone,
			Traits:      histories.CutsNetwork,
			ShapeTraits: map[string]histories.Traits{variantOneWay: histories.CutsOneWay, variantRing: histories.CutsOtherLinks},
			Build:       newPartition,
			cutsLinks:   true,
		},
		{
			Info: Info{
				Name: "slow", Kind: Lasting, Roles: Roles(),
				Doc: "delay the node's packets by 20 to 100 ms in each direction",
			},
			Harm:   histories.HarmNone,
			Traits: histories.DelaysNetwork,
			Build:  newSlow,
		},
	}
}

// messageKinds returns the faults that target one message type. A plan, a scenario or the user must
// name them explicitly, because at random times they act like network partitions.
func messageKinds() []Kind {
	types := func() []string { return append(harness.MessageKinds(), requestTypes()...) }
	return []Kind{
		{
			Info: Info{
				Name: "hold", Kind: Lasting, Roles: Roles(), Shapes: types(),
				Doc: "delay the node's outgoing messages of one type, and later messages on the same connection (sim only); " +
					"or deliver a client's Kafka request late (hold/EndTxn), or delay its response (hold/EndTxn/response)",
			},
			Harm:        histories.HarmNone,
			ByName:      true,
			Traits:      histories.DelaysNetwork | histories.SelectsMessages,
			ShapeTraits: messageTraits(histories.ReordersRequests),
			Build:       newHold,
		},
		{
			Info: Info{
				Name: "drop", Kind: Lasting, Roles: Roles(), Shapes: types(),
				Doc: "close a connection whenever the node is about to send a message of one type on it (sim only), " +
					"or instead of passing on a client's Kafka request (drop/EndTxn) or its response (drop/EndTxn/response)",
			},
			Harm:        histories.HarmNone,
			ByName:      true,
			Traits:      histories.DropsPackets | histories.SelectsMessages,
			ShapeTraits: messageTraits(0),
			Build:       newDrop,
		},
	}
}

// operatorKinds returns the faults that are administrative operations.
func operatorKinds() []Kind {
	return []Kind{
		{
			Info: Info{
				Name: "promote", Kind: Instant, Roles: []string{roleMostUpToDate, RoleLeader, RoleFollower},
				Doc: "manual failover: promote the most up-to-date node, the current leader, or a follower (by force if necessary)",
			},
			Harm:   histories.HarmLeadership,
			Traits: histories.Promotes,
			Build:  newPromote,
		},
		{
			Info: Info{
				Name: "transfer", Kind: Instant, Roles: []string{RoleFollower},
				Doc: "transfer leadership to a follower after it has caught up; never forced",
			},
			Harm:  histories.HarmLeadership,
			Build: newTransfer,
		},
		{
			Info: Info{
				Name: "remove", Kind: Lasting, Roles: []string{RoleOne, RoleLeader, RoleFollower},
				Doc: "remove a node from its replication group, then add it back",
			},
			Harm:   histories.HarmMembers,
			Traits: histories.RemovesMember,
			Build:  newRemove,
		},
		{
			Info: Info{
				Name: "add", Kind: Instant, Roles: []string{RoleOne, RoleLeader, RoleFollower},
				Doc: "replace a node: remove it from its replication group, then add it with an empty disk",
			},
			Harm:   histories.HarmDisk,
			Downs:  true,
			Traits: histories.RemovesMember,
			Build:  newReplace,
		},
		{
			Info: Info{
				Name: "reassign", Kind: Lasting, Roles: []string{RoleOne, RoleLeader, RoleFollower},
				Shapes: []string{variantOff, variantSwap},
				Doc:    "reassign all partitions away from a node, then move them back",
			},
			Harm:  histories.HarmMembers,
			Build: newReassign,
		},
		{
			Info: Info{
				Name: "configure", Kind: Lasting, Roles: []string{RoleAll},
				Shapes: []string{variantStorage, variantQuorum, variantFlush, variantElection, variantGrow},
				Doc:    "change and revert a topic setting, or add partitions; check that the nodes apply each change",
			},
			Harm:   histories.HarmNone,
			Traits: histories.ChangesConfig,
			Build:  newConfigure,
		},
		{
			Info: Info{
				Name: "elect", Kind: Instant, Roles: []string{RoleAll},
				Doc: "request a preferred leader election for each partition, even if that replica lags",
			},
			Harm:   histories.HarmLeadership,
			ByName: true,
			Traits: histories.ElectsPreferred,
			Build:  newElect,
		},
		serveKind(),
		trimKind(),
	}
}
