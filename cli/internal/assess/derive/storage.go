package derive

import (
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/cli/internal/assess/configfile"
	"github.com/assay-project/assay/harness/target"
)

// ApplyStorage records the data that a server can lose because its storage is ephemeral. A restart
// then counts as the loss of its disk, and loses at least minLoss. If the files leave it open
// whether the storage is ephemeral, ApplyStorage assumes that it is persistent and records that
// assumption. remedy is the text of the target's row for persistent storage.
func (b *Builder) ApplyStorage(server *configfile.Scope, minLoss contract.Size, remedy string) {
	storage := server.Storage
	if storage.Reason == "" {
		return
	}
	exposures := []target.Exposure{{
		Scenarios: []string{contract.AllLosePower}, Size: contract.SizeEverything, Reason: storage.Reason, Remedy: remedy,
	}}
	if server.Kind == configfile.Broker {
		exposures = append(exposures, target.Exposure{
			Scenarios: []string{contract.LeaderDies, contract.LeaderLosesPower},
			Size:      minLoss, WipesDisk: true, Reason: storage.Reason, Remedy: remedy,
		})
	}
	s := FileSetting("ephemeral storage", configfile.Value{Text: "true", At: storage.At})
	if storage.Ephemeral {
		b.Exposures = append(b.Exposures, exposures...)
		b.Notef("%s: %s", storage.At, storage.Reason)
	} else {
		s.Value, s.Source, s.Hint, s.Otherwise = "false", target.Assumed, storage.Reason, exposures
	}
	b.Apply(s)
}
