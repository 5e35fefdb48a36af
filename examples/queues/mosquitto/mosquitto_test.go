package mosquitto

import (
	"flag"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/assaytest"
	"github.com/assay-project/assay/checker"
)

var env = flag.String("env", "docker", "where the node runs: docker or linux")

func spec(options map[string]string) assaytest.Spec {
	return assaytest.Spec{Env: *env, Target: "mosquitto.yaml", Options: options}
}

func TestMosquitto(t *testing.T) {
	t.Parallel()
	assaytest.Run(t, spec(nil), assaytest.With(Catalog))
}

// Both settings make Mosquitto drop acknowledged messages while the subscriber is offline.
func TestDroppedMessages(t *testing.T) {
	t.Parallel()
	for option, value := range map[string]string{"max_queued_messages": "1000", "per_listener_settings": "true"} {
		t.Run(option, func(t *testing.T) {
			t.Parallel()
			res := assaytest.Run(t, spec(map[string]string{option: value}), assaytest.With(Catalog), assaytest.ExpectInvalid())
			require.Equal(t, checker.LostWrite, res.Summary.Incidents[0].Class)
		})
	}
}
