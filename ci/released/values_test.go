package main

// This file compares the JSON that a release printed with today's, value by value.

import (
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// proseFields hold text for people. Their wording may change, but they must not become empty.
var proseFields = []string{
	"explanation", "text", "reason", "scope", "source", "caution", "when", "unknown", "incomplete", "missing",
}

// difference is a value that today's JSON has changed or lost.
type difference struct {
	path     string // such as causes[lost-write].faults
	was, now any    // nil if it is absent
}

func (d difference) String() string {
	return fmt.Sprintf("%s was %s, and is now %s", d.path, toJSON(d.was), toJSON(d.now))
}

func toJSON(v any) string {
	b, _ := json.Marshal(v) // v came from JSON
	return string(b)
}

func parseJSON(t *testing.T, text []byte) (v map[string]any) {
	t.Helper()
	require.NoError(t, json.Unmarshal(text, &v))
	return v
}

func isEmpty(v any) bool {
	switch v := v.(type) {
	case []any:
		return len(v) == 0
	case map[string]any:
		return len(v) == 0
	}
	return v == nil || reflect.ValueOf(v).IsZero()
}

// compareValues returns the differences between two results. New fields are not differences.
func compareValues(path string, was, now any) (all []difference) {
	field := path[strings.LastIndex(path, ".")+1:]
	wasObject, isObject := was.(map[string]any)
	nowObject, stillObject := now.(map[string]any)
	switch {
	case field == "check_ms": // a measured duration
	case field == "past_format": // a file is rewritten in the current format
	case field == "reproduce" && now == fmt.Sprint(was, " --set preset=vendor"): // the defaults that the run had
	case field == "untested": // it grows with the promises that assay knows, and "tested" shows what was lost or gained
	case slices.Contains(proseFields, field):
		if !isEmpty(was) && isEmpty(now) {
			all = append(all, difference{path, was, now})
		}
	case isObject && stillObject:
		for _, name := range slices.Sorted(maps.Keys(wasObject)) {
			all = append(all, compareValues(strings.TrimPrefix(path+"."+name, "."), wasObject[name], nowObject[name])...)
		}
	case isObjectList(was) && isObjectList(now):
		wasByKey, nowByKey := byKey(was.([]any)), byKey(now.([]any))
		both := maps.Clone(wasByKey)
		if field != "rules" { // a new invariant is like a new field
			maps.Copy(both, nowByKey)
		}
		for _, key := range slices.Sorted(maps.Keys(both)) {
			all = append(all, compareValues(path+"["+key+"]", wasByKey[key], nowByKey[key])...)
		}
	case !reflect.DeepEqual(sortedNames(was), sortedNames(now)):
		all = append(all, difference{path, withoutProse(was), withoutProse(now)})
	}
	return all
}

// withoutProse returns a copy of a value without its prose, so that a correction pins no wording.
func withoutProse(v any) any {
	switch v := v.(type) {
	case []any:
		list := make([]any, len(v))
		for i, item := range v {
			list[i] = withoutProse(item)
		}
		return list
	case map[string]any:
		object := make(map[string]any)
		for name, value := range v {
			if !slices.Contains(proseFields, name) {
				object[name] = withoutProse(value)
			}
		}
		return object
	}
	return v
}

// sortedNames sorts a list of strings, because its order may change. It returns any other value
// as it is.
func sortedNames(v any) any {
	list, _ := v.([]any)
	var names []string
	for _, item := range list {
		if name, ok := item.(string); ok {
			names = append(names, name)
		}
	}
	if len(names) == 0 || len(names) < len(list) {
		return v
	}
	slices.Sort(names)
	return names
}

func isObjectList(v any) bool {
	list, _ := v.([]any)
	if len(list) == 0 {
		return false
	}
	_, isObject := list[0].(map[string]any)
	return isObject
}

// byKey indexes a list of objects by their identifying field, because their order may change.
// Objects with the same key are numbered from the second on.
func byKey(list []any) map[string]any {
	all, count := make(map[string]any), make(map[string]int)
	for _, item := range list {
		object, _ := item.(map[string]any)
		key := ""
		for _, field := range []string{"class", "rule", "accident", "name"} {
			if key, _ = object[field].(string); key != "" {
				break
			}
		}
		if count[key]++; key == "" || count[key] > 1 {
			key = fmt.Sprintf("%s#%d", key, count[key])
		}
		all[key] = item
	}
	return all
}

func TestComparisonNoticesChangedAndEmptiedValues(t *testing.T) {
	const released = `{"exit":4,"check_ms":7,"unknown":["why"],"anomalies":[{"class":"a","count":1},{"class":"b","count":2}],` +
		`"causes":[{"class":"a","text":"lost","nodes":["n1","n2"],"faults":[0],"location":{"episode":1}}]}`
	for _, c := range []struct{ old, new, path string }{
		{`"check_ms":7`, `"check_ms":9,"new":1`, ""},
		{`"lost"`, `"gone"`, ""},
		{`{"class":"a","count":1},{"class":"b","count":2}`, `{"class":"b","count":2},{"class":"a","count":1}`, ""},
		{`"n1","n2"`, `"n2","n1"`, ""},
		{`"n1","n2"`, `"n2"`, "causes[a].nodes"},
		{`"exit":4`, `"exit":0`, "exit"},
		{`"faults":[0]`, `"faults":[]`, "causes[a].faults"},
		{`"faults":[0]`, `"faults":[1]`, "causes[a].faults"},
		{`"faults":[0],`, ``, "causes[a].faults"},
		{`"lost"`, `""`, "causes[a].text"},
		{`["why"]`, `[]`, "unknown"},
		{`{"episode":1}`, `null`, "causes[a].location"},
		{`,{"class":"b","count":2}`, ``, "anomalies[b]"},
		{`"count":2}`, `"count":2},{"class":"b"}`, "anomalies[b#2]"},
	} {
		require.Contains(t, released, c.old)
		var paths []string
		current := strings.Replace(released, c.old, c.new, 1)
		for _, d := range compareValues("", parseJSON(t, []byte(released)), parseJSON(t, []byte(current))) {
			paths = append(paths, d.path)
		}
		require.Equal(t, c.path, strings.Join(paths, " "), current)
	}
}
