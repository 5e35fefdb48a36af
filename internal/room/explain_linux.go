// Why a machine allows no room, and what helps.

package room

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"
)

// dockerFlags are what a container needs to have a room in it.
const dockerFlags = "--device /dev/fuse --security-opt seccomp=unconfined --security-opt apparmor=unconfined --security-opt systempaths=unconfined"

// host is what decides whether a machine allows a room.
type host struct {
	files fs.FS // its root directory
	root  bool  // this process is root
}

func thisHost() host { return host{os.DirFS("/"), os.Geteuid() == 0} }

// says reports whether a setting of the kernel has a value.
func (h host) says(setting, value string) bool {
	text, _ := fs.ReadFile(h.files, "proc/sys/"+strings.ReplaceAll(setting, ".", "/")) // a kernel may lack it
	return strings.TrimSpace(string(text)) == value
}

func (h host) has(file string) bool {
	_, err := fs.Stat(h.files, file)
	return err == nil
}

// explain turns the error of a probe into one sentence with its cause, and with what helps.
func (h host) explain(err error) error {
	text := strings.ReplaceAll(err.Error(), "\n", "; ")
	device := strings.Contains(text, "/dev/fuse")
	denied := strings.Contains(text, "not permitted") || strings.Contains(text, "permission denied")
	contained := h.has(".dockerenv") || h.has("run/.containerenv")
	var why string
	switch {
	case device && !h.root && errors.Is(err, fs.ErrPermission):
		why = "this user may not open /dev/fuse (%s): use sudo, or allow it with `sudo chmod 666 /dev/fuse`"
	case device && contained:
		why = "this container has no /dev/fuse (%s): start it with " + dockerFlags
	case device:
		why = "this kernel has no FUSE (%s): load it with `sudo modprobe fuse`"
	case h.says("user.max_user_namespaces", "0"):
		why = "user namespaces are switched off (%s): use sudo, or `sudo sysctl user.max_user_namespaces=1000`"
	case denied && contained:
		why = "this container may not create namespaces and mounts (%s): start it with " + dockerFlags
	case denied && !h.root && h.says("kernel.apparmor_restrict_unprivileged_userns", "1"):
		why = "AppArmor denies ordinary users their own namespaces (%s): use sudo, or `sudo sysctl kernel.apparmor_restrict_unprivileged_userns=0`"
	case denied && !h.root && h.says("kernel.unprivileged_userns_clone", "0"):
		why = "unprivileged users may not create namespaces (%s): use sudo, or `sudo sysctl kernel.unprivileged_userns_clone=1`"
	case denied && !h.root:
		why = "this user may not create namespaces and mounts (%s): use sudo"
	case strings.Contains(text, "not supported"):
		why = "a kernel module is missing (%s): load it with `sudo modprobe -a bridge veth fuse`"
	default:
		return err
	}
	return fmt.Errorf(why, text)
}
