package nemesis

import (
	"slices"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
)

// Stock returns the faults of this package. The caller owns the slice.
func Stock() []Kind {
	return slices.Concat(processKinds(), diskKinds(), networkKinds(), messageKinds(), operatorKinds())
}

// moments are those at which a fault can strike a process.
func moments() []harness.Moment {
	return append(harness.Moments(), harness.MomentBegun, harness.MomentAsked, harness.MomentAlone, harness.MomentRare)
}

// processKinds are the faults of processes and of the machines that they run on.
func processKinds() []Kind {
	return []Kind{
		{
			Info:  Info{Name: "kill", Moments: moments(), Kind: Instant, Roles: Roles(), Doc: "end the process with SIGKILL; the page cache stays"},
			Harm:  histories.HarmNone,
			Downs: true,
			Build: newKill,
		},
		{
			Info:    Info{Name: "pause", Moments: moments(), Kind: Lasting, Roles: Roles(), Shapes: []string{shapeAnytime, shapeWriting}, Doc: "freeze the process"},
			Harm:    histories.HarmNone,
			Freezes: true,
			Build:   newPause,
		},
		{
			Info:  Info{Name: "power", Moments: moments(), Kind: Instant, Roles: Roles(), Doc: "cut the power: the process ends, and unsynced bytes and directory entries are lost"},
			Harm:  histories.HarmUnsynced,
			Downs: true,
			Build: newPower,
		},
		{
			Info:     Info{Name: "restart", Moments: moments(), Kind: Instant, Roles: Roles(), Doc: "end the process with SIGTERM and start it again"},
			Harm:     histories.HarmNone,
			Downs:    true,
			Restarts: true,
			Traits:   histories.StopsCleanly,
			Build:    newRestart,
		},
	}
}

// diskKinds are the faults of disks.
func diskKinds() []Kind {
	rare := []harness.Moment{harness.MomentRare}
	return []Kind{
		{
			Info: Info{
				Name: "corrupt", Kind: Instant, Roles: Roles(), Shapes: []string{shapeLog, shapeState, shapeBackup},
				Doc: "flip bits of the log, lose it, its end or a file beside it, or restore a backup; the node is restarted and then repaired",
			},
			Harm:        histories.HarmBits,
			ShapeTraits: map[string]histories.Traits{shapeState: histories.LosesMetadata, shapeBackup: histories.RestoresBackup},
			Build:       newCorrupt,
		},
		{
			Info:  Info{Name: "fsync", Moments: rare, Kind: Lasting, Roles: Roles(), Doc: "fail every fsync"},
			Harm:  histories.HarmWrites,
			Build: newFsync,
		},
		{
			Info:  Info{Name: "full", Moments: rare, Kind: Lasting, Roles: Roles(), Doc: "fill the disk"},
			Harm:  histories.HarmWrites,
			Build: newFull,
		},
		{
			Info:   Info{Name: "unreadable", Moments: rare, Kind: Lasting, Roles: Roles(), Doc: "fail some or all reads of the disk"},
			Harm:   histories.HarmWrites,
			Traits: histories.FailsReads,
			Build:  newUnreadable,
		},
		{
			Info: Info{
				Name: "slowdisk", Kind: Lasting, Roles: Roles(), Shapes: []string{shapeLate, shapeHang},
				Doc: "delay each sync of the disk by 5 ms to 2 s and each write a little, or let syncs hang",
			},
			Harm:        histories.HarmNone,
			Traits:      histories.DelaysDisk,
			ShapeTraits: map[string]histories.Traits{shapeHang: histories.HangsDisk},
			Build:       newSlowDisk,
		},
		{
			Info:  Info{Name: "wipe", Kind: Instant, Roles: Roles(), Doc: "end the process and delete its disk; a leader's group is promoted before it returns empty"},
			Harm:  histories.HarmDisk,
			Downs: true,
			Build: newWipe,
		},
	}
}

// networkKinds are the faults of links.
func networkKinds() []Kind {
	return []Kind{
		{
			Info: Info{
				Name: "loss", Kind: Lasting, Roles: Roles(), Shapes: []string{shapePackets, shapeConnections},
				Doc: "lose 5 to 20 % of the packets of the node, or most of those of every third connection",
			},
			Harm:   histories.HarmNone,
			Traits: histories.DropsPackets,
			Build:  newLoss,
		},
		{
			Info: Info{
				Name: "partition", Kind: Lasting, Roles: Roles(),
				Shapes: []string{shapeHalves, shapeAlone, shapeOneway, shapeRing}, Clients: true,
				Doc: "cut links between nodes; with " + withClients + " also those of clients",
			},
			Harm:        histories.HarmNone,
			Traits:      histories.CutsNetwork,
			ShapeTraits: map[string]histories.Traits{shapeOneway: histories.CutsOneWay, shapeRing: histories.CutsOtherLinks},
			Build:       newPartition,
		},
		{
			Info:   Info{Name: "slow", Kind: Lasting, Roles: Roles(), Doc: "delay each packet of the node by 20 to 100 ms each way"},
			Harm:   histories.HarmNone,
			Traits: histories.DelaysNetwork,
			Build:  newSlow,
		},
	}
}

// messageKinds are the faults of single messages. Only plans, scenes and names have them: drawn
// at random they are partitions.
func messageKinds() []Kind {
	return []Kind{
		{
			Info:        Info{Name: "hold", Kind: Lasting, Roles: Roles(), Shapes: harness.MessageKinds(), Doc: "let the messages of one kind that the node sends wait, and what follows them"},
			Harm:        histories.HarmNone,
			ByName:      true,
			Traits:      histories.DelaysNetwork | histories.SelectsMessages,
			ShapeTraits: map[string]histories.Traits{harness.KindRare: histories.SelectsRare},
			Build:       newHold,
		},
		{
			Info:        Info{Name: "drop", Kind: Lasting, Roles: Roles(), Shapes: harness.MessageKinds(), Doc: "end each connection of the node before it sends a message of one kind"},
			Harm:        histories.HarmNone,
			ByName:      true,
			Traits:      histories.DropsPackets | histories.SelectsMessages,
			ShapeTraits: map[string]histories.Traits{harness.KindRare: histories.SelectsRare},
			Build:       newDrop,
		},
	}
}

// operatorKinds are what an operator does.
func operatorKinds() []Kind {
	return []Kind{
		{
			Info: Info{
				Name: "promote", Kind: Instant, Roles: []string{roleGreatest, RoleLeader, RoleFollower},
				Doc: "promote as an operator would: the node with the most, the present leader again, or, with force if it must be, a follower",
			},
			Harm:   histories.HarmLeadership,
			Traits: histories.Promotes,
			Build:  newPromote,
		},
		{
			Info:  Info{Name: "transfer", Kind: Instant, Roles: []string{RoleFollower}, Doc: "hand a group over to a follower, which fetches what it lacks; never by force"},
			Harm:  histories.HarmLeadership,
			Build: newTransfer,
		},
		{
			Info:   Info{Name: "remove", Kind: Lasting, Roles: []string{RoleOne, RoleLeader, RoleFollower}, Doc: "take a node out of its group, and in again, where the members can change"},
			Harm:   histories.HarmMembers,
			Traits: histories.RemovesMember,
			Build:  newRemove,
		},
		{
			Info:   Info{Name: "add", Kind: Instant, Roles: []string{RoleOne, RoleLeader, RoleFollower}, Doc: "replace a node as an operator does: take it out of its group, and add one with an empty disk"},
			Harm:   histories.HarmDisk,
			Downs:  true,
			Traits: histories.RemovesMember,
			Build:  newReplace,
		},
		{
			Info: Info{
				Name: "reassign", Kind: Lasting, Roles: []string{RoleOne, RoleLeader, RoleFollower}, Shapes: []string{shapeOff, shapeSwap},
				Doc: "move all partitions off a node, and back again",
			},
			Harm:  histories.HarmMembers,
			Build: newReassign,
		},
		{
			Info: Info{
				Name: "configure", Kind: Lasting, Roles: []string{RoleAll}, Shapes: []string{shapeStorage, shapeQuorum, shapeFlush, shapeElection, shapeGrow},
				Doc: "change a setting of a topic and put it back, or add partitions; check that the nodes have each change",
			},
			Harm:   histories.HarmNone,
			Traits: histories.ChangesConfig,
			Build:  newConfigure,
		},
		{
			Info:   Info{Name: "elect", Kind: Instant, Roles: []string{RoleAll}, Doc: "ask for the preferred leader of each partition, also if it lags"},
			Harm:   histories.HarmLeadership,
			ByName: true,
			Traits: histories.ElectsPreferred,
			Build:  newElect,
		},
	}
}
