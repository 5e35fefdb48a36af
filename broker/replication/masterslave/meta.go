package masterslave

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/assay-project/assay/broker/durable"
	"github.com/assay-project/assay/broker/replication/masterslave/protocol"
	"github.com/assay-project/assay/internal/vfs"
)

// metaFile is where a node remembers its role, in JSON.
var metaFile = durable.File{Name: "meta", Magic: "ASSAYMS1", Most: 4080}

// ErrMeta is returned for a meta file that is damaged, older than the log, or another node's. The
// error says what to do. A node that does not know its epoch must join its group again.
var ErrMeta = errors.New("meta file")

// belongs returns an error if this meta file is another node's, or was written in another group.
func (b *Broker) belongs(m protocol.Meta) error {
	switch {
	case m.Cluster != b.cfg.Cluster || m.Group != b.self.Group || m.Node != b.cfg.Node:
		return fmt.Errorf("%w: this disk belongs to node %d, group %d of cluster %q, and not to node %d, group %d of cluster %q",
			ErrMeta, m.Node, m.Group, m.Cluster, b.cfg.Node, b.self.Group, b.cfg.Cluster)
	case m.Groups != b.opts.Groups:
		return fmt.Errorf("%w: this disk was written with groups=%d, but the configuration has groups=%d: "+
			"the number of groups determines partition placement, so it cannot change", ErrMeta, m.Groups, b.opts.Groups)
	case !slices.Equal(m.Members, b.rules.IDs):
		return fmt.Errorf("%w: this disk was written in a group of nodes %v, but the configuration lists nodes %v: "+
			"the list and its order determine the leader of each epoch, so they cannot change", ErrMeta, m.Members, b.rules.IDs)
	}
	return nil
}

// withoutMeta says what an operator can do about an unusable meta file.
const withoutMeta = "restore the latest version, or remove the file: the node then keeps its log, " +
	"but does not count towards a quorum until enough peers have reported their epochs"

// loadMeta returns found=false when there is no meta file.
func loadMeta(fsys vfs.FS) (m protocol.Meta, found bool, err error) {
	found, err = metaFile.LoadJSON(fsys, &m)
	switch {
	case errors.Is(err, durable.ErrDamaged):
		return protocol.Meta{}, false, fmt.Errorf("%w: %w: %s", ErrMeta, err, withoutMeta)
	case err == nil && m.Epoch < 0:
		return protocol.Meta{}, false, fmt.Errorf("%w: epoch %d: %s", ErrMeta, m.Epoch, withoutMeta)
	}
	return m, found, err
}

// storeMeta replaces the meta file atomically and durably.
func storeMeta(fsys vfs.FS, m protocol.Meta) error {
	b, err := json.Marshal(m)
	if err != nil {
		return err
	}
	return metaFile.Store(fsys, b)
}
