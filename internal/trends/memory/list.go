// Remembers how far the hunts of a system have got with their list of episodes.

package memory

import (
	"maps"
	"slices"
	"time"
)

// maxListItems limits the remembered list of one system.
const maxListItems = 5000

// ListKey identifies an episode in one configuration of a system.
type ListKey struct {
	Env      string `json:"env"`
	Mode     string `json:"mode"`
	Workload string `json:"workload"`
	Nodes    int    `json:"nodes"`
	Disk     string `json:"disk,omitempty"`
	Episode  string `json:"episode"`
}

// ListItem is an episode of the list. It has no result, because that would not hold for another build.
type ListItem struct {
	ListKey
	Tried time.Time `json:"tried,omitzero"` // the last night that ran it
}

// ListProgress is what one hunt did with its list.
type ListProgress struct {
	Tried    []ListKey `json:"tried,omitempty"`
	Pending  []ListKey `json:"pending,omitempty"`
	Obsolete []ListKey `json:"obsolete,omitempty"` // the system no longer has their disk steps
}

// addListProgress never modifies the former lists, which clones share.
func (h *History) addListProgress(system string, night time.Time, p ListProgress) {
	items := slices.Clone(h.Lists[system])
	index := make(map[ListKey]int)
	for i, item := range items {
		index[item.ListKey] = i
	}
	for _, key := range slices.Concat(p.Tried, p.Pending) {
		if _, isKnown := index[key]; !isKnown {
			index[key], items = len(items), append(items, ListItem{ListKey: key})
		}
	}
	for _, key := range p.Tried {
		if item := &items[index[key]]; item.Tried.Before(night) {
			item.Tried = night
		}
	}
	if len(items) == 0 {
		return
	}
	items = slices.DeleteFunc(items, func(item ListItem) bool { return slices.Contains(p.Obsolete, item.ListKey) })
	h.Lists = maps.Collect(maps.All(h.Lists))
	h.Lists[system] = items[max(0, len(items)-maxListItems):]
}
