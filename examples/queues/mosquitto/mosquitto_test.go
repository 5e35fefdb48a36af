package mosquitto

import (
	"flag"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/assaytest"
)

var env = flag.String("env", "docker", "where the node runs: docker or linux")

func spec(options map[string]string) assaytest.Spec {
	return assaytest.Spec{Env: *env, Target: "mosquitto.yaml", Options: options}
}

func TestMosquitto(t *testing.T) {
	t.Parallel()
	assaytest.Run(t, spec(nil), assaytest.With(Catalog))
}

// Mosquitto acknowledges and drops messages once 1,000 wait for an offline subscriber.
func TestDefaultQueueLimit(t *testing.T) {
	t.Parallel()
	s := spec(map[string]string{"max_queued_messages": "1000"})
	res := assaytest.Run(t, s, assaytest.With(Catalog), assaytest.ExpectInvalid())
	require.Equal(t, "consumer-offline", res.Summary.Incidents[0].Cause.Name)
}
