// Creating containers with testcontainers-go. The library's settings belong to the whole process,
// and so to the user's other tests. assay neither changes nor follows them.

package docker

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/netip"
	"reflect"
	"strings"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/client"
	"github.com/testcontainers/testcontainers-go"
)

// containerRequest describes a container with a fixed address in one network.
type containerRequest struct {
	name    string
	config  container.Config
	host    container.HostConfig // its NetworkMode names the network
	address netip.Addr           // IPv4
}

// endpointSettings also fixes the MAC address. Podman would choose a new one at each start, and a
// restarted node would be unreachable until the ARP entries of the other containers expire.
func (r containerRequest) endpointSettings() *network.EndpointSettings {
	const locallyAdministered = 0x02
	return &network.EndpointSettings{
		IPAMConfig: &network.EndpointIPAMConfig{IPv4Address: r.address},
		MacAddress: append(network.HardwareAddr{locallyAdministered, 0x42}, r.address.AsSlice()...),
	}
}

// createContainer creates a container without starting it, and returns its ID. The image must
// exist. The container has exactly the request's labels, so the reaper of the user's other tests
// does not remove it when they end.
func (e *engine) createContainer(ctx context.Context, r containerRequest, logger *slog.Logger) (string, error) {
	networkName := string(r.host.NetworkMode)
	provider, err := newProvider(e.api, networkName, logger)
	if err != nil {
		return "", err
	}
	var host *container.HostConfig
	unpublishPorts := func(context.Context, testcontainers.ContainerRequest) error {
		host.PortBindings = nil // testcontainers publishes all ports that the image exposes
		return nil
	}
	created, err := provider.CreateContainer(ctx, testcontainers.ContainerRequest{
		Name: r.name, Image: r.config.Image, Labels: maps.Clone(r.config.Labels), Networks: []string{networkName},
		ConfigModifier:     func(config *container.Config) { *config = r.config },
		HostConfigModifier: func(h *container.HostConfig) { *h, host = r.host, h },
		EndpointSettingsModifier: func(endpoints map[string]*network.EndpointSettings) {
			endpoints[networkName] = r.endpointSettings()
		},
		LifecycleHooks: []testcontainers.ContainerLifecycleHooks{{PreCreates: []testcontainers.ContainerRequestHook{unpublishPorts}}},
	})
	if err != nil {
		return "", fmt.Errorf("create container %s: %w", r.name, err)
	}
	return created.GetContainerID(), nil
}

// newProvider returns a provider for the given client. NewDockerProvider would instead take the
// engine, an image prefix and the reaper from the process's settings.
func newProvider(api client.APIClient, networkName string, logger *slog.Logger) (*testcontainers.DockerProvider, error) {
	options := &testcontainers.DockerProviderOptions{
		GenericProviderOptions: &testcontainers.GenericProviderOptions{Logger: debugLogger{logger}},
	}
	// Without a network named "bridge", as on Podman, the provider would create one and leave it.
	testcontainers.WithDefaultBridgeNetwork(networkName).ApplyDockerTo(options)
	provider := &testcontainers.DockerProvider{DockerProviderOptions: options}
	provider.SetClient(api)
	return provider, disableReaper(provider)
}

// disableReaper keeps one provider from starting Ryuk, whose image may be missing or unable to
// run. Stop and Clean do its work. The library's only public switch is for the whole process, so
// this sets the provider's private copy of it.
func disableReaper(provider *testcontainers.DockerProvider) error {
	field := reflect.ValueOf(provider).Elem().FieldByName("config")
	if field.Kind() == reflect.Struct {
		field = field.FieldByName("RyukDisabled")
	}
	if field.Kind() != reflect.Bool {
		return errors.New("this version of testcontainers-go is not supported (use the one in assay's go.mod, or update assay)")
	}
	*(*bool)(field.Addr().UnsafePointer()) = true
	return nil
}

// debugLogger logs testcontainers messages at debug level.
type debugLogger struct{ logger *slog.Logger }

// Printf implements the logger of testcontainers.
func (l debugLogger) Printf(format string, args ...any) {
	l.logger.Debug("testcontainers: " + strings.TrimSpace(fmt.Sprintf(format, args...)))
}
