package raftkv

import (
	"flag"
	"testing"
	"time"

	"github.com/assay-project/assay/assaytest"
)

var env = flag.String("env", "docker", "where the nodes run: docker or linux")

func TestRaftKV(t *testing.T) {
	for _, workload := range []string{"log", "register"} {
		t.Run(workload, func(t *testing.T) {
			t.Parallel()
			assaytest.Run(t, assaytest.Spec{
				Env: *env, Target: "raftkv.yaml", Workload: workload, Time: 30 * time.Second,
				Options: map[string]string{"disk": "ext4"},
				Nemesis: []string{"kill:leader", "partition:leader", "power:all"},
			}, assaytest.With(Catalog))
		})
	}
}
