package cli

import (
	"context"
	"crypto/rand"
	"crypto/subtle"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/assay-project/assay/histories"
)

func (a *app) serveCommand() *cobra.Command {
	var port int
	cmd := &cobra.Command{
		Use:   "serve [DIR]",
		Short: "Browse saved runs and their reports",
		Long: `Serve the runs in DIR and its subdirectories, with their verdicts and reports, until Ctrl-C.
A served report lists the events of any period and finds any message, even in a long run.

The server is read-only and listens only on 127.0.0.1. The address that it prints has a random token, which
every request needs.`,
		Example: `  assay serve                          the runs in runs/
  assay serve bin/matrix --port 8080   the runs in another directory`,
		RunE: func(cmd *cobra.Command, args []string) error {
			dir := a.catalog.Default().Store
			if len(args) > 0 {
				if err := exactArgs(1, "one directory of runs")(cmd, args); err != nil {
					return err
				}
				dir = args[0]
			}
			ctx, stop := a.cancelOnSignal(cmd.Context(), "stopping")
			defer stop()
			return a.serveRuns(ctx, dir, port)
		},
	}
	cmd.Flags().IntVar(&port, "port", 0, "port to listen on (default: a free one)")
	return cmd
}

// serveRuns serves the runs in dir over HTTP until ctx is canceled.
func (a *app) serveRuns(ctx context.Context, dir string, port int) error {
	if port < 0 || port > 65535 {
		return fmt.Errorf("bad --port %d (want 1 to 65535)", port)
	}
	if _, err := histories.OpenRun(dir); err == nil {
		return fmt.Errorf("%s is a single run (want its parent directory: %s)", dir, filepath.Join(dir, ".."))
	}
	root, err := os.OpenRoot(dir)
	if errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("%s does not exist (want a directory of runs; %s run creates one)", dir, a.programName())
	}
	if err != nil {
		return fmt.Errorf("%w (want a directory of runs)", err)
	}
	defer root.Close()
	listener, err := net.Listen("tcp", net.JoinHostPort("127.0.0.1", strconv.Itoa(port)))
	if err != nil {
		return fmt.Errorf("%w (omit --port to use a free port)", err)
	}
	defer listener.Close()
	token := rand.Text()
	if err := a.printf("Serving the runs in %s at http://%s/%s/ until Ctrl-C\n", dir, listener.Addr(), token); err != nil {
		return err
	}
	server := &http.Server{Handler: requireToken(token, newRunSite(root, a.catalog)), ReadHeaderTimeout: 10 * time.Second}
	defer context.AfterFunc(ctx, func() { _ = server.Close() })() // the server is read-only, so an abrupt close loses nothing
	if err := server.Serve(listener); !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	return nil
}

// requireToken serves a site below /TOKEN/, because every user of the machine can connect to loopback.
// Relative links keep the token. A cookie would not do: browsers send it to every port of a host.
func requireToken(token string, site http.Handler) http.Handler {
	site = http.StripPrefix("/"+token, site)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		given, rest, hasSlash := strings.Cut(strings.TrimPrefix(r.URL.EscapedPath(), "/"), "/")
		isRunWithoutSlash := strings.HasPrefix(rest, "runs/") && strings.Count(rest, "/") == 1 && rest != "runs/"
		w.Header().Set("Referrer-Policy", "no-referrer")
		switch {
		case subtle.ConstantTimeCompare([]byte(given), []byte(token)) == 0:
			http.Error(w, "the token is missing or wrong (want the address that the server printed)", http.StatusForbidden)
		case !hasSlash || isRunWithoutSlash: // the site's own redirect would lose the token
			http.Redirect(w, r, r.URL.EscapedPath()+"/", http.StatusFound)
		default:
			site.ServeHTTP(w, r)
		}
	})
}
