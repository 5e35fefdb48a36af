package osproc

import (
	"os"
	"slices"
	"strings"
)

// toolchainVariables describe the account and the locale, or say where a runtime and its libraries
// are. Variables that hold options, such as JAVA_TOOL_OPTIONS, are left out: they can carry a
// password, and can change a server's durability unnoticed.
const toolchainVariables = `PATH HOME USER LOGNAME TMPDIR TZ LANG LC_ALL LC_CTYPE
	LD_LIBRARY_PATH DYLD_LIBRARY_PATH JAVA_HOME CLASSPATH DOTNET_ROOT NODE_PATH GEM_HOME GEM_PATH
	PYTHONHOME PYTHONPATH VIRTUAL_ENV CONDA_PREFIX GORACE GOTRACEBACK`

// ToolchainEnv returns the part of this process's environment that a server under test inherits.
// The rest may hold secrets, which the server's log would save.
func ToolchainEnv() []string {
	names := strings.Fields(toolchainVariables)
	return slices.DeleteFunc(os.Environ(), func(variable string) bool {
		name, _, _ := strings.Cut(variable, "=")
		return !slices.Contains(names, name)
	})
}
