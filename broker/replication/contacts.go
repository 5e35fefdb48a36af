package replication

import (
	"fmt"

	"github.com/assay-project/assay/broker/peer"
)

// Contact returns where the node is, by the configuration.
func (m Member) Contact() peer.Contact {
	return peer.Contact{Peer: m.Peer, Kafka: m.Kafka, Rack: m.Rack}
}

// Contacts returns where the nodes are, for a peer.Port.
func Contacts(members []Member) map[int32]peer.Contact {
	all := make(map[int32]peer.Contact, len(members))
	for _, m := range members {
		all[m.ID] = m.Contact()
	}
	return all
}

// Locate returns where clients reach nodes, as their port knows it. Nodes that it cannot find are
// left out.
func Locate(port *peer.Port, ids []int32) (all []Member) {
	for _, id := range ids {
		if at, ok := port.Contact(id); ok {
			all = append(all, Member{ID: id, Kafka: at.Kafka, Peer: at.Peer, Rack: at.Rack})
		}
	}
	return all
}

// Find returns the member with an id.
func Find(members []Member, id int32) (Member, error) {
	for _, m := range members {
		if m.ID == id {
			return m, nil
		}
	}
	return Member{}, fmt.Errorf("node %d is not in the list of nodes", id)
}
