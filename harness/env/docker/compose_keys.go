// The service settings that a Compose project may have. Compose keeps gaining keys that act on the
// host, so an unknown key is rejected.

package docker

import (
	"fmt"
	"slices"
	"strings"
)

const (
	// containedKeys affect only the container, or are rewritten by isolate.
	containedKeys = `attach blkio_config build cap_add cap_drop command configs container_name cpu_count cpu_percent
		cpu_period cpu_quota cpu_shares cpus cpuset depends_on deploy dns_opt domainname entrypoint env_file environment
		expose extra_hosts group_add healthcheck hostname image init links mac_address mem_limit mem_reservation
		mem_swappiness memswap_limit network_mode networks pids_limit platform ports post_start pre_stop profiles
		pull_policy read_only restart scale secrets security_opt shm_size stdin_open stop_grace_period stop_signal
		storage_opt sysctls tmpfs tty ulimits user volumes volumes_from working_dir`
	// ignoredKeys connect a container to the user's infrastructure, and do not affect its work. For
	// example, a reverse proxy would send requests to a container that has its labels.
	ignoredKeys = `annotations cgroup_parent develop dns dns_search label_file labels logging oom_kill_disable
		oom_score_adj pull_refresh_after volume_driver`
	// hostAccessKeys are removed with a note.
	hostAccessKeys = `cpu_rt_period cpu_rt_runtime device_cgroup_rules devices external_links gpus privileged runtime
		use_api_socket userns_mode`
	// namespaceKeys can name a namespace of the host or of another container.
	namespaceKeys = `cgroup ipc pid uts`
	// containedCapabilities are Docker's defaults, and those that servers need for themselves.
	containedCapabilities = `AUDIT_WRITE CHOWN DAC_OVERRIDE FOWNER FSETID KILL MKNOD NET_BIND_SERVICE NET_RAW SETFCAP
		SETGID SETPCAP SETUID SYS_CHROOT IPC_LOCK NET_ADMIN SYS_NICE SYS_PTRACE SYS_RESOURCE`
	// buildKeys are the inputs of a build. Other keys tag, pull, export or grant privileges.
	buildKeys = `additional_contexts args cache_from context dockerfile dockerfile_inline extra_hosts network no_cache
		platforms secrets shm_size ssh target ulimits`
	// projectKeys are the top-level keys that are passed on to Compose.
	projectKeys = `configs networks secrets services version volumes`
)

func containsWord(list, word string) bool { return slices.Contains(strings.Fields(list), word) }

// restrictKeys removes the settings that give a service access to the host. It returns the removed
// settings that must be reported to the user.
func restrictKeys(s mapping) (removed []string, err error) {
	for _, key := range sortedKeys(s) {
		value := fmt.Sprint(s[key])
		switch {
		case containsWord(containedKeys, key):
		case containsWord(namespaceKeys, key) &&
			(containsWord("none private shareable", value) || strings.HasPrefix(value, "service:")):
		case containsWord(ignoredKeys, key) || strings.HasPrefix(key, "x-"):
			delete(s, key)
		case containsWord(hostAccessKeys, key) || containsWord(namespaceKeys, key):
			delete(s, key)
			if value != "false" {
				removed = append(removed, key)
			}
		default:
			return nil, fmt.Errorf("%s may act outside the project: remove it", key)
		}
	}
	removed = append(removed, keepItems(s, "cap_add", func(name string) bool {
		return containsWord(containedCapabilities, strings.TrimPrefix(strings.ToUpper(name), "CAP_"))
	})...)
	removed = append(removed, keepItems(s, "security_opt", func(option string) bool {
		return !strings.HasPrefix(option, "systempaths")
	})...)
	for _, entry := range slices.Concat(listAt(s, "post_start"), listAt(s, "pre_stop")) {
		if hook, _ := entry.(mapping); isSet(hook["privileged"]) {
			delete(hook, "privileged")
			removed = append(removed, "a hook's privileges")
		}
	}
	if reserved := lookup(s, "deploy", "resources", "reservations"); reserved["devices"] != nil {
		delete(reserved, "devices")
		removed = append(removed, "reserved devices")
	}
	return removed, nil
}

// keepItems filters the list under a key, and describes the removed items.
func keepItems(s mapping, key string, keep func(string) bool) (removed []string) {
	all := listAt(s, key)
	delete(s, key)
	for _, item := range all {
		if keep(fmt.Sprint(item)) {
			s[key] = append(listAt(s, key), item)
		} else {
			removed = append(removed, fmt.Sprint(key, " ", item))
		}
	}
	return removed
}
