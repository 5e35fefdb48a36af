package testcluster

import (
	"encoding/json"
	"fmt"
	"regexp"
	"strings"
)

// ParseID returns a Config.ID that uses the first rule to match a message. A rule is key, value,
// json:FIELD[.FIELD...] or regexp:PATTERN. The ID of a message that matches no rule is "".
func ParseID(rules []string) (func(key, value []byte) string, error) {
	var extractors []func(key, value []byte) string
	for _, rule := range rules {
		extract, err := parseIDRule(rule)
		if err != nil {
			return nil, err
		}
		extractors = append(extractors, extract)
	}
	return func(key, value []byte) string {
		for _, extract := range extractors {
			if id := extract(key, value); id != "" {
				return id
			}
		}
		return ""
	}, nil
}

func parseIDRule(rule string) (func(key, value []byte) string, error) {
	kind, argument, _ := strings.Cut(rule, ":")
	switch {
	case rule == "key":
		return func(key, _ []byte) string { return string(key) }, nil
	case rule == "value":
		return func(_, value []byte) string { return string(value) }, nil
	case kind == "json" && argument != "":
		path := strings.Split(strings.TrimPrefix(strings.TrimPrefix(argument, "$."), "."), ".") // JSONPath and jq prefixes
		return func(_, value []byte) string { return jsonField(value, path) }, nil
	case kind == "regexp" && argument != "":
		pattern, err := regexp.Compile(argument)
		if err != nil {
			return nil, fmt.Errorf("invalid ID rule %q: %w", rule, err)
		}
		return func(_, value []byte) string {
			if match := pattern.FindSubmatch(value); match != nil {
				return string(match[min(1, len(match)-1)])
			}
			return ""
		}, nil
	}
	return nil, fmt.Errorf("invalid ID rule %q (want json:FIELD, regexp:PATTERN, key or value)", rule)
}

// jsonField returns a string field without its quotes, and any other field as it is written.
func jsonField(value []byte, path []string) string {
	for _, name := range path {
		var object map[string]json.RawMessage
		if json.Unmarshal(value, &object) != nil {
			return ""
		}
		value = object[name]
	}
	var text string
	if json.Unmarshal(value, &text) == nil {
		return text
	}
	return string(value)
}
