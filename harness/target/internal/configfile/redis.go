package configfile

import (
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

var (
	redisDirective = regexp.MustCompile(`(?im)^\s*(appendonly|appendfsync|save|replicaof|slaveof|` +
		`maxmemory(-policy)?|dbfilename|requirepass|` +
		`protected-mode|daemonize|cluster-enabled|no-appendfsync-on-rewrite|min-(replicas|slaves)-to-write|sentinel)[ \t]+[^\s=:]`)
	redisName    = regexp.MustCompile(`(redis|valkey).*\.conf`)
	anyDirective = regexp.MustCompile(`(?m)^\s*(port|bind|dir|include|listen)\b`)
)

func isRedis(src source) bool {
	return redisDirective.MatchString(src.text) || redisName.MatchString(src.name) && anyDirective.MatchString(src.text)
}

// redisConf returns the directives of a redis.conf and its includes, and adds its gaps to s. A
// Sentinel's file makes s a Controller.
func (l *loader) redisConf(src source, s *Scope) (all []entry) {
	for i, line := range strings.Split(src.text, "\n") {
		fields := strings.Fields(line)
		if len(fields) < 2 || strings.HasPrefix(fields[0], "#") {
			continue
		}
		e := redisEntry(fact(fields[0], strings.Join(fields[1:], " "), src.at(i+1)))
		if e.key == "sentinel" {
			s.Kind = Controller
		}
		if e.key != "include" {
			all = append(all, e)
			continue
		}
		for _, name := range glob(src.path, e.Text) {
			if included, ok := l.include(e.At, name); ok {
				all = append(all, l.redisConf(included, s)...)
			} else {
				s.Gaps = append(s.Gaps, Gap{"include " + name, e.At})
			}
		}
	}
	return all
}

// redisEntry removes quotes, and replaces the old names of directives.
func redisEntry(e entry) entry {
	e.key, e.Text = strings.ReplaceAll(strings.ToLower(e.key), "slave", "replica"), strings.Trim(e.Text, `"'`)
	return e
}

// glob returns the files that match a pattern in the file from, or else the pattern itself.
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

func (l *loader) addRedisContainer(c *container, facts []entry) {
	var defaults []entry
	if strings.Contains(c.image.Text, "bitnami") {
		defaults = slices.Concat([]entry{{"appendonly", Value{Text: "yes", At: c.image.At, Default: true}}},
			renamed(c.env, "REDIS_AOF_ENABLED", "appendonly"), renamed(c.env, "REDIS_MASTER_HOST", "replicaof"))
	}
	all := l.redisConf(c.configFile(confFile, "/redis-stack.conf", "mounted-etc/redis.conf", "mounted-etc/overrides.conf"), &c.Scope)
	for _, e := range slices.Concat(renamed(c.env, "REDIS_ARGS", ""), renamed(c.env, "REDIS_EXTRA_FLAGS", "")) {
		if defaults != nil || strings.Contains(c.image.Text, "redis-stack") {
			c.command = append(c.command, words(&node{entry: e, scalar: true})...)
		}
	}
	for _, e := range flags(c.command) {
		all = append(all, redisEntry(e))
	}
	l.add(c.of(Redis, Broker), defaults, all, facts)
}
