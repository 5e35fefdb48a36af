package raftkv

import (
	"flag"
	"testing"

	"github.com/assay-project/assay/assaytest"
)

var env = flag.String("env", "docker", "where the nodes run: docker or linux")

func TestRaftKV(t *testing.T) {
	assaytest.Run(t, assaytest.Spec{Env: *env, Target: "raftkv.yaml"}, assaytest.With(Catalog))
}
