// Error messages for a failed Compose project, with passwords redacted.

package docker

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/moby/moby/api/pkg/stdcopy"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/client"

	"github.com/assay-project/assay/internal/nodes/gateway"
	"github.com/assay-project/assay/internal/output/secret"
	"github.com/assay-project/assay/internal/output/text"
)

// minRedactedLength is the length from which a variable's value is redacted regardless of its name.
const minRedactedLength = 6

// configError reports that Compose rejected the files. Compose's message can quote any of their
// values, and the secrets among them are not known yet. So only the error locations are shown.
func configError(command []string, stderr string) error {
	locations := regexp.MustCompile(`\b(?:services|networks|volumes|secrets|configs)\.[\w.-]*\w|required variable \w+|`+
		`\bline \d+|\benv file\b|\b[Ss]ervice ["'][\w.-]+["']|\binterpolation\b`).FindAllString(stderr, errorTailLines)
	hint := ""
	if len(locations) > 0 {
		hint = " (" + strings.Join(locations, ", ") + ")"
	}
	return fmt.Errorf("the configuration is invalid%s: run `%s --quiet` for Compose's message, which can contain passwords",
		hint, strings.Join(command, " "))
}

// findSecrets returns the values in a decoded Compose configuration that may be credentials. credentials
// omits those that are only long, such as addresses.
func findSecrets(root mapping) (all *secret.Set, credentials []string) {
	all = new(secret.Set)
	unescape := func(value any) string { return strings.ReplaceAll(fmt.Sprint(value), "$$", "$") }
	var long []string
	for name := range lookup(root, "services") {
		s := lookup(root, "services", name)
		for _, variables := range []mapping{lookup(s, "environment"), lookup(s, "build", "args")} {
			for key, value := range variables {
				if value == nil {
					continue
				}
				all.LearnSetting(key, unescape(value))
				if len(unescape(value)) >= minRedactedLength {
					long = append(long, unescape(value))
				}
			}
		}
		for _, command := range []any{s["command"], s["entrypoint"], lookup(s, "healthcheck")["test"], lookup(s, "build")["context"]} {
			list, isList := command.([]any)
			if !isList {
				list = []any{command}
			}
			var words []string
			for _, word := range list {
				words = append(words, unescape(word))
			}
			all.Learn(words...)
		}
	}
	for name := range lookup(root, "secrets") {
		source := lookup(root, "secrets", name)
		all.AddExact(os.Getenv(stringAt(source, "environment")))
		if info, err := os.Stat(stringAt(source, "file")); err == nil && info.Mode().IsRegular() && info.Size() < 1<<16 {
			data, _ := os.ReadFile(stringAt(source, "file"))
			all.AddExact(strings.TrimSpace(string(data)))
		}
	}
	credentials = all.Values()
	all.AddExact(long...)
	return all, credentials
}

// Credentials returns the passwords and tokens in the project's configuration.
func (p *Project) Credentials() []string { return p.credentials }

// redactedTail returns the end of a program's output, indented and without credentials.
func redactedTail(output string, secrets *secret.Set) (tail string) {
	secrets = secrets.Clone()
	secrets.Learn(output) // a service can also print credentials from its mounted files
	output = secrets.Mask(output)
	lines := strings.FieldsFunc(output, func(r rune) bool { return r == '\n' || r == '\r' })
	for _, line := range lines[max(0, len(lines)-errorTailLines):] {
		tail += fmt.Sprintf("\n  %.500s", line)
	}
	return tail
}

// failures returns an error for each service that has failed. If none has, it names those that were
// not started. It returns nil if no service is down.
func (p *Project) failures(ctx context.Context) (err error) {
	down := p.filterContainers(hasFailed)
	if len(down) == 0 {
		down = p.filterContainers(isDown)
	}
	for _, ctr := range down {
		err = errors.Join(err, errors.New(p.describeDown(ctx, ctr)))
	}
	return err
}

// describeDown says why a container is down, or why it blocks the services that depend on it.
func (p *Project) describeDown(ctx context.Context, ctr serviceContainer) string {
	subject := "service " + ctr.service
	switch {
	case ctr.state.Error != "":
		return subject + " could not start" + redactedTail(ctr.state.Error, p.secrets)
	case ctr.state.Status == container.StateExited:
		return fmt.Sprintf("%s exited with code %d%s", subject, ctr.state.ExitCode, p.explainExit(ctx, ctr))
	case ctr.state.Restarting:
		return subject + " keeps exiting" + p.explainExit(ctx, ctr)
	case ctr.state.Running:
		return subject + " is unhealthy" + p.explainExit(ctx, ctr)
	}
	if blockers := p.neededBy(ctr.service, blocksDependents); len(blockers) > 0 {
		return subject + " was not started, because " + p.describeDown(ctx, blockers[0])
	}
	return subject + " was not started"
}

// Restarted returns an error for each service that its restart policy has restarted, and for each
// that has failed, or nil. Both can be harmless, so this only explains a cluster that never starts.
func (p *Project) Restarted(ctx context.Context) (err error) {
	for _, ctr := range p.filterContainers(func(ctr serviceContainer) bool { return ctr.restarts > 0 && !hasFailed(ctr) }) {
		err = errors.Join(err, fmt.Errorf("service %s exited and was restarted%s", ctr.service, p.explainExit(ctx, ctr)))
	}
	return errors.Join(err, p.failures(ctx))
}

// explainExit returns a container's last lines. If it may have needed an outside host, they are
// followed by the remedy.
func (p *Project) explainExit(ctx context.Context, ctr serviceContainer) string {
	output := p.logTail(ctx, ctr)
	hosts := p.blockedHosts(output, ctr.command)
	if len(hosts) == 0 {
		return output
	}
	var flags []string
	for _, host := range hosts[:min(len(hosts), maxListedHosts)] {
		flags = append(flags, allowHostFlag+" "+text.ShellWord(host))
	}
	return output + "\n  The project is isolated from other hosts, so downloads fail. If the service needs one, " +
		"put the files into its image, or allow the host: " + strings.Join(flags, " ") +
		"\n  Every service can change data on an allowed host, so do not allow a database or a broker that is in use."
}

// hostMention matches a word that may be a host, and its optional port.
var hostMention = regexp.MustCompile(`([\w-]+(?:\.[\w-]+)*)(?::(\d+))?`)

// blockedHosts returns the blocked hosts, as HOST or HOST:PORT, that a service may have needed:
// those that its output or command mentions. If there are none, but the service was silent or could
// not connect, it returns the blocked names that any service looked up.
func (p *Project) blockedHosts(output string, command []string) (hosts []string) {
	names := p.lookedUpNames()
	output = strings.ToLower(output)
	for _, match := range hostMention.FindAllStringSubmatch(output+" "+strings.ToLower(strings.Join(command, " ")), -1) {
		mention, host, port := match[0], match[1], match[2]
		addr, _ := netip.ParseAddr(host)
		isOutsideAddress := addr.IsGlobalUnicast() && !gateway.IsOwnAddress(addr) && !p.model.isContainerAddress(addr)
		isBlocked := (isOutsideAddress || slices.Contains(names, host)) && !p.model.isAllowed(host, port)
		// A published port leads to the project. Allowing it could reach the user's own instance.
		if isBlocked && !p.model.publishes(port) && !slices.Contains(hosts, mention) {
			hosts = append(hosts, mention)
		}
	}
	couldNotConnect := strings.Contains(output, "refused") || strings.Contains(output, gateway.HostAddress)
	if len(hosts) == 0 && (couldNotConnect || output == "") {
		return slices.DeleteFunc(names, func(name string) bool { return p.model.isAllowed(name, "") })
	}
	return hosts
}

// logTail returns the last lines of a container's output, without credentials.
func (p *Project) logTail(ctx context.Context, ctr serviceContainer) string {
	var output bytes.Buffer
	// Fetch extra lines so that a multi-line secret is recognized.
	logs, err := p.engine.api.ContainerLogs(ctx, ctr.id, client.ContainerLogsOptions{
		ShowStdout: true, ShowStderr: true, Tail: strconv.Itoa(40 * errorTailLines),
	})
	if err == nil {
		defer logs.Close()
		if isSet(lookup(p.model.services, ctr.service)["tty"]) {
			_, _ = output.ReadFrom(logs)
		} else {
			_, _ = stdcopy.StdCopy(&output, &output, logs)
		}
	}
	return redactedTail(output.String(), p.secrets)
}
