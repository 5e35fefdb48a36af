// Package targetfile builds a target from a YAML file, as described in docs/target-file.md. The
// file says how the nodes start and what they guarantee. A built-in target supplies the clients.
// Parsing runs no program; only an environment that starts the cluster does.
//
// A run checks that the nodes store their messages in the data directory. The check passes if it
// recognizes one of the messages in the written data. Compressed or encrypted data passes if it is
// binary or synced, has at least 4 bytes for each successful operation, and the messages can be
// nowhere else: no other node stored one, and the files that these nodes wrote outside the data
// directory are smaller than that.
package targetfile

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"golang.org/x/text/encoding/charmap"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/harness/target/internal/server"
	"github.com/assay-project/assay/internal/files/textfile"
	"github.com/assay-project/assay/internal/files/yamlfile"
)

const (
	optGuarantee = "guarantee"
	optObservers = "observers"
	portClient   = "client"
	maxNodes     = 50
)

// Protocol is a built-in target whose clients also work with other servers.
type Protocol struct {
	Target  *target.Target
	Port    string   // the target's name for the port that files call "client"
	Options []string // the target's options that take effect through its clients
	// LeaderResponds means that clients write to the leader itself. Otherwise any node may forward a write.
	LeaderResponds bool
	// Custom means that a user wrote the client. A file must then give the port named "client", and a run
	// does not wait long for a cluster whose nodes listen, but which that client does not find ready.
	Custom bool
}

// Protocols maps the values of a file's protocol key to their clients.
type Protocols map[string]Protocol

// AnyProtocol is the key of the entry that stands in for an unknown protocol, in a file that was saved
// with a run.
const AnyProtocol = "*"

// definition is a validated file.
type definition struct {
	file
	path            string
	source          string
	protocol        Protocol
	mode            target.Mode
	size            int // number of brokers; 0 allows any number
	electionTimeout time.Duration
	startTimeout    time.Duration
	exits           failStop
	options         []harness.Option
	workloadOptions []target.Setting // the caller knows which of them a workload has
}

// Parse returns the target that a file describes. With verify, it also renders every template
// once, so that mistakes are reported before a run. Errors name the line.
func (p Protocols) Parse(f target.UserFile, verify bool) (_ *target.Target, err error) {
	source := textfile.Decode(f.Text, nil)
	if !verify && !utf8.Valid(source) { // a stored run of a release that accepted ISO 8859-1
		source = textfile.Decode(source, charmap.ISO8859_1)
	}
	d := &definition{path: f.Path, source: string(source)}
	if d.file, err = yamlfile.Decode[file](d.source); err != nil {
		return nil, fmt.Errorf("%w (see docs/target-file.md)", err)
	}
	if err = d.chooseProtocol(p, !verify); err != nil {
		return nil, err
	}
	restartsErr := d.Restarts.checkOptional("restarts-after", powerLoss)
	if err = cmp.Or(d.readCluster(), d.readExits(), restartsErr, d.checkVersion(), d.readOptions()); err != nil {
		return nil, err
	}
	base := d.protocol.Target
	t := &target.Target{
		Name: f.Path, Doc: "a server that speaks the " + d.Protocol.text + " protocol",
		Modes: []target.Mode{d.mode}, Options: d.options, Configure: d.configure,
		Functions: base.Functions, Only: base.Only, NoScans: base.NoScans, WorkloadDefaults: d.workloadOptions,
		WorkloadSwarm: base.WorkloadSwarm, Untested: base.Untested,
		New: d.newSystem, Promise: d.guarantee, Exemptions: Exemptions(),
		Timeouts: func(target.Config) harness.Timeouts { return harness.Timeouts{Election: d.electionTimeout} },
	}
	if d.Fetch.text != "" {
		program := server.Installed{Name: d.Broker.Command.program.text}
		t.Server = pinnedServer{server.Conda{Installed: program, DownloadBytes: 15 << 20}, d.Version.text}
	}
	if verify {
		err = d.verify()
	}
	return t, err
}

func sortedKeys[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }

func (d *definition) chooseProtocol(all Protocols, isSaved bool) error {
	known := slices.DeleteFunc(sortedKeys(all), func(name string) bool { return name == AnyProtocol })
	switch {
	case slices.Contains(known, d.Protocol.text):
		d.protocol = all[d.Protocol.text]
	case isSaved && d.Protocol.text != "" && all[AnyProtocol].Target != nil:
		d.protocol = all[AnyProtocol]
	default:
		return fmt.Errorf("%w; a Go test or program can add its own (docs/new-target.md)", d.Protocol.unknownValueError("protocol", known))
	}
	if _, hasPort := d.Broker.Ports[portClient]; d.protocol.Custom && !hasPort {
		return d.Protocol.errorf("protocol %s has no default port: add `ports: {client: NUMBER}`", d.Protocol.text)
	}
	var names []string
	for _, m := range d.protocol.Target.Modes {
		if d.Mode.text == "" || d.Mode.text == m.Name {
			d.mode = target.Mode{Name: m.Name, Doc: m.Doc, Sizes: m.Sizes, Functions: m.Functions}
			return nil
		}
		names = append(names, m.Name)
	}
	return d.Mode.unknownValueError("mode", names)
}

func (d *definition) checkVersion() error {
	image := d.Broker.Image
	switch err := target.CheckVersion(d.Version.text); {
	case d.Fetch.text == "" && d.Version.text == "":
		return nil
	case d.Fetch.text != "" && d.Fetch.text != "conda-forge":
		return d.Fetch.unknownValueError("package source", []string{"conda-forge"})
	case d.Fetch.text != "" && (d.Version.text == "" || !plainName.MatchString(d.Broker.Command.program.text)):
		return d.Fetch.errorf("fetch needs a version, and a command that starts with the package's name")
	case err != nil:
		return d.Version.errorf("%w", err)
	case image.text == "" && d.Fetch.text == "":
		return d.Version.errorf("version needs fetch or an image")
	case image.text != "" && !strings.Contains(image.text, ".version"):
		return image.errorf("the file has a version, so the image must contain {{.version}}")
	}
	return nil
}

// readOptions declares the options of the protocol and of the file.
func (d *definition) readOptions() error {
	if !d.isGuarantee(d.Guarantee.text) {
		return d.Guarantee.unknownValueError(optGuarantee, d.guaranteeNames())
	}
	d.options = []harness.Option{{
		Name:    optGuarantee,
		Default: d.Guarantee.text,
		Allowed: harness.OneOf(d.guaranteeNames()),
		Doc:     "the guarantee that is checked",
	}}
	stated := target.Config{Nodes: cmp.Or(d.size, maxNodes), Options: map[string]string{optGuarantee: d.Guarantee.text}}
	if !d.Observers.IsZero() {
		names, err := joinList(&d.Observers)
		if err != nil {
			return err
		}
		if _, err = parseObservers(names.text, stated.Nodes); err != nil {
			return names.errorf("%w", err)
		}
		d.options = append(d.options, harness.Option{Name: optObservers, Default: names.text, Doc: "the nodes whose copies do not count"})
		stated.Options[optObservers] = names.text
	}
	if err := d.checkCounts(stated); err != nil {
		return d.Guarantee.errorf("%w", err)
	}
	if d.statesReads() {
		reads, err := d.readsOption()
		if err != nil {
			return err
		}
		d.options = append(d.options, reads)
	}
	if d.Version.text != "" {
		d.options = append(d.options, server.VersionOption(d.Version.text))
	}
	for _, o := range d.protocol.Target.Options {
		if !slices.Contains(d.protocol.Options, o.Name) {
			continue
		}
		given := d.Options[o.Name]
		// Randomized (swarm) runs must not vary an option, because the guarantee may depend on it.
		o.Default, o.Swarm, o.VendorDefault = cmp.Or(given.text, o.Default), nil, ""
		if err := o.Check(o.Default); err != nil {
			return given.errorf("%w", err)
		}
		d.options = append(d.options, o)
	}
	for _, name := range sortedKeys(d.Options) {
		value := d.Options[name]
		switch {
		case name == optGuarantee || name == target.OptVersion || name == optObservers && !d.Observers.IsZero():
			return value.errorf("%s is a top-level key, not an option", name)
		case secretName.MatchString(name):
			return value.errorf(literalSecretFormat, name)
		case slices.Contains(d.protocol.Options, name), name == optReads && d.statesReads():
			continue
		case d.protocol.Custom, // the user's client may read it
			strings.Contains(d.source, "options."+name) || strings.Contains(d.source, `"`+name):
			d.options = append(d.options, harness.Option{Name: name, Default: value.text, Doc: "defined by the target file"})
		}
		d.workloadOptions = append(d.workloadOptions, target.Setting{Name: name, Value: value.text, Line: value.line})
	}
	defaults := make(map[string]string)
	for _, o := range d.options {
		defaults[o.Name] = o.Default
	}
	_, err := d.Queue.parse(defaults)
	return err
}

// configure validates the cluster size and options, and returns the options with their defaults
// filled in. It implements target.Target.Configure.
func (d *definition) configure(c target.Config) (_ map[string]string, err error) {
	if d.size != 0 && c.Nodes != d.size {
		return nil, fmt.Errorf("--nodes %d (want %d, as on line %d of %s)", c.Nodes, d.size, d.Nodes.line, d.path)
	}
	if c.Nodes < 1 || c.Nodes > maxNodes {
		return nil, fmt.Errorf("--nodes %d (want 1 to %d)", c.Nodes, maxNodes)
	}
	plain := target.Target{Name: d.path, Modes: []target.Mode{d.mode}, Options: d.options}
	if c.Options, err = plain.Effective(c); err != nil {
		return nil, err
	}
	if name := c.Options[optGuarantee]; !d.isGuarantee(name) {
		return nil, harness.Option{Name: optGuarantee, Values: d.guaranteeNames()}.Check(name)
	}
	if _, err = d.Queue.parse(c.Options); err != nil {
		return nil, fmt.Errorf("%s: %w", d.path, err)
	}
	_, err = d.clientConfig(c)
	return c.Options, err
}

// clientConfig returns the configuration of the built-in target that supplies the clients.
func (d *definition) clientConfig(c target.Config) (base target.Config, err error) {
	base = target.Config{Mode: c.Mode, Nodes: c.Nodes, ProxyClients: c.ProxyClients, Options: make(map[string]string)}
	for _, name := range d.protocol.Options {
		if value, ok := c.Options[name]; ok {
			base.Options[name] = value
		}
	}
	base.Options, err = d.protocol.Target.Effective(base)
	return base, err
}

// pinnedServer is a server with a default version.
type pinnedServer struct {
	target.Server
	version string
}

// Fetch locates or downloads the server. It uses the pinned version unless the user specified a
// version or a program.
func (p pinnedServer) Fetch(ctx context.Context, w target.Wanted, progress io.Writer) (target.Location, error) {
	if w.Program == "" {
		w.Version = cmp.Or(w.Version, p.version)
	}
	return p.Server.Fetch(ctx, w, progress)
}
