package configfile

import (
	"cmp"
	"path/filepath"
	"slices"
	"strings"
)

var (
	redisDirective = lazyRegexp(`(?im)^\s*(appendonly|appendfsync|save|replicaof|slaveof|` +
		`maxmemory(-policy)?|dbfilename|requirepass|` +
		`protected-mode|daemonize|cluster-enabled|no-appendfsync-on-rewrite|min-(replicas|slaves)-to-write|sentinel)[ \t]+[^\s=:]`)
	redisServerKey = lazyRegexp(`^(append|save|replica|maxmemory|dbfilename|cluster)`)
	redisName      = lazyRegexp(`(redis|valkey).*\.conf`)
	anyDirective   = lazyRegexp(`(?m)^\s*(port|bind|dir|include|listen)\b`)
)

func isRedis(src source) bool {
	return redisDirective.MatchString(src.text) || redisName.MatchString(src.name) && anyDirective.MatchString(src.text)
}

// parseRedisConfig returns the directives of a redis.conf and its includes, and adds unreadable
// includes to s.Gaps. For a Sentinel configuration, it sets s.Kind to Controller.
func (l *loader) parseRedisConfig(src source, s *Scope) (all []entry) {
	for i, line := range strings.Split(src.text, "\n") {
		fields := strings.Fields(line)
		if len(fields) < 2 || strings.HasPrefix(fields[0], "#") {
			continue
		}
		e := normalizeRedisEntry(newEntry(fields[0], strings.Join(fields[1:], " "), src.at(i+1)))
		if e.key == "sentinel" {
			s.Kind = Controller
		}
		if e.key != "include" {
			all = append(all, e)
			continue
		}
		for _, name := range glob(src.path, e.Text) {
			if included, ok := l.include(e.At, name); ok {
				all = append(all, l.parseRedisConfig(included, s)...)
			} else {
				s.Gaps = append(s.Gaps, Gap{"include", name, e.At})
			}
		}
	}
	return all
}

// normalizeRedisEntry removes quotes, and replaces the old names of directives.
func normalizeRedisEntry(e entry) entry {
	e.key, e.Text = strings.ReplaceAll(strings.ToLower(e.key), "slave", "replica"), strings.Trim(e.Text, `"'`)
	return e
}

// glob returns the files that match a pattern, resolved relative to the referring file. If none
// matches, it returns the pattern itself.
func glob(from, pattern string) []string {
	full := pattern
	if !filepath.IsAbs(pattern) {
		full, _ = filepath.Abs(filepath.Join(filepath.Dir(from), pattern)) // "" matches nothing
	}
	if names, err := filepath.Glob(full); err == nil && names != nil && strings.ContainsAny(pattern, "*?[") {
		return names
	}
	return []string{pattern}
}

var (
	redisImage    = lazyRegexp(`^((redis|valkey)(-cluster)?|redis-stack(-server)?)$`)
	officialRedis = lazyRegexp(`(^|^docker\.io/|library/)redis($|[:@])|(^|/)valkey/valkey($|[:@])`)
	redisServer   = lazyRegexp(`(^|/)(redis|valkey)-server$`)
	stackServer   = lazyRegexp(`(^|/)redis-stack-server$`)
	redisTool     = lazyRegexp(`-(cli|benchmark)$`)
	sentinel      = lazyRegexp(`(^|/)(redis|valkey)-sentinel$|^--sentinel$|sentinel[\w-]*\.(conf|sh)$`)
	// redisVariable matches the variables with which users try to configure persistence.
	redisVariable = lazyRegexp(`^(REDIS|VALKEY)_(AOF_ENABLED|APPEND_?(ONLY|FSYNC)|ARGS|EXTRA_FLAGS)$`)
)

func (l *loader) addSentinelContainer(c *container) {
	src, _ := c.configFileFromCommand(confFile)
	settings := l.parseRedisConfig(src, &c.Scope)
	l.addScope(c.withKind(Redis, Controller), settings, c.derivedSettings)
}

// takeVariable removes a variable that the image reads from c.env, and returns its value as a
// setting with the given key.
func (c *container) takeVariable(name, key string) []entry {
	found := selectAs(c.env, name, key)
	c.env = slices.DeleteFunc(slices.Clone(c.env), func(e entry) bool { return e.key == name })
	return found
}

func (l *loader) addRedisContainer(c *container) {
	// The argument of an option, such as --cluster-config-file nodes.conf, is not the server's file.
	options := parseLongOptions(c.command)
	if i := slices.IndexFunc(c.command, func(w Value) bool { return w.Text == "--cluster-config-file" }); i >= 0 {
		c.command = c.command[:i]
	}
	if officialRedis.MatchString(c.image.Text) {
		c.workDir = resolvePath("/data", c.workDir)
	}
	src, _ := c.configFileFromCommand(confFile)
	settings, remedy := l.parseRedisConfig(src, &c.Scope), "name it in the command"
	var extra []entry
	switch name, direct := imageName(c.image.Text), c.commandMatches(redisServer); {
	case officialRedis.MatchString(c.image.Text):
		if name == "valkey" {
			extra = c.takeVariable("VALKEY_EXTRA_FLAGS", "")
		}
	case c.commandMatches(stackServer): // this script's --dir overrides the file's
		settings = append(settings, newEntry("dir", "/var/lib/redis-stack", c.command[0].At))
	case strings.HasPrefix(name, "redis-stack") && direct:
		c.workDir = cmp.Or(c.workDir, "/")
	case strings.HasPrefix(name, "redis-stack"): // the image's default command also passes --dir
		settings = slices.Concat(l.parseRedisConfig(c.mountedFile("/redis-stack.conf"), &c.Scope), settings,
			[]entry{newEntry("dir", "/data", c.image.At)}, c.takeVariable("REDIS_DATA_DIR", "dir"))
		extra, remedy = c.takeVariable("REDIS_ARGS", ""), "mount it at /redis-stack.conf"
	case direct:
	case bitnamiImage.MatchString(c.image.Text):
		product := strings.TrimSuffix(name, "-cluster")
		settings = append(l.bitnamiRedisSettings(c, product), settings...)
		extra, remedy =
			c.takeVariable(strings.ToUpper(product)+"_EXTRA_FLAGS", ""), "mount it in /opt/bitnami/"+product+"/mounted-etc"
	default:
		c.markUnknownImage()
	}
	for _, e := range extra {
		options = append(options, parseLongOptions(commandWords(&node{entry: e, scalar: true}))...)
	}
	for _, e := range options {
		settings = append(settings, normalizeRedisEntry(e))
	}
	for _, e := range c.env {
		used := slices.ContainsFunc(c.command, func(w Value) bool { return strings.Contains(w.Text, e.key) })
		if redisVariable.MatchString(e.key) && len(c.Gaps) == 0 && !used {
			c.noteIgnored(e.At, "this container", e.key, "use the command or the configuration file")
		}
	}
	l.noteUnusedConfigFiles(c, remedy, "redis.conf", "valkey.conf")
	l.addServer(c, Redis, c.workDir, settings)
}

// bitnamiRedisSettings returns the settings that Bitnami's image of "redis" or "valkey" starts with.
func (l *loader) bitnamiRedisSettings(c *container, product string) []entry {
	base, prefix := "/opt/bitnami/"+product, strings.ToUpper(product)+"_"
	enabled := Value{Text: "yes", At: c.image.At, Default: true}
	// If either file exists, the directory is readable, so the other file is absent and must not be
	// reported as unread.
	src := c.mountedFile(base+"/mounted-etc/"+product+".conf", base+"/mounted-etc/overrides.conf")
	overrides := c.mountedFile(base + "/mounted-etc/overrides.conf")
	var settings []entry
	if src.id() != overrides.id() { // a whole file replaces the defaults
		settings = l.parseRedisConfig(src, &c.Scope)
	} else {
		settings = l.parseRedisConfig(c.mountedFile(base+"/etc/"+product+".conf"), &c.Scope)
		if settings == nil { // the image's own file disables snapshots
			settings = []entry{{"save", Value{At: c.image.At, Default: true}}}
		}
		settings = slices.Concat(settings, c.takeVariable(prefix+"RDB_POLICY", "save"),
			[]entry{{"appendonly", enabled}}, c.takeVariable(prefix+"AOF_ENABLED", "appendonly"),
			l.parseRedisConfig(overrides, &c.Scope))
		c.workDir = "/bitnami/" + product + "/data"
	}
	if imageName(c.image.Text) != product {
		settings = append(settings, entry{"cluster-enabled", enabled})
	}
	if mode, _ := lookup(c.env, prefix+"REPLICATION_MODE"); mode.Text == "master" || mode.Text == "primary" {
		return settings
	}
	return slices.Concat(settings, c.takeVariable(prefix+"MASTER_HOST", "replicaof"),
		c.takeVariable(prefix+"PRIMARY_HOST", "replicaof"))
}
