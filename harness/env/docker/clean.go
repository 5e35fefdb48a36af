package docker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/image"
	"github.com/moby/moby/client"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/internal/process/owner"
)

// Report lists the names of the removed resources.
type Report struct {
	Containers []string `json:"containers"`
	Volumes    []string `json:"volumes"`
	Networks   []string `json:"networks"`
	Images     []string `json:"images"`
	// Kept lists the resources whose owner process is alive, or may be alive on another machine.
	Kept []string `json:"kept"`
}

// Clean removes the containers, volumes and networks of runs whose process is known to be dead. It
// finds them by the labels "assay" and "assay.owner". With force, it also removes those of live
// processes. Firewall rules disappear with their containers. If no resource was kept, no run is
// active, so Clean also removes the node images. It keeps the newest image, which speeds up the
// next start.
//
// If ASSAY_SCOPE is set, Clean removes only the resources of runs that had the same value, and no
// images, because all runs share them.
func Clean(ctx context.Context, force bool) (Report, error) { return cleanAll(ctx, force, false) }

// Left is a dry run of Clean: it lists the leftover resources and removes nothing.
func Left(ctx context.Context, force bool) (Report, error) { return cleanAll(ctx, force, true) }

func cleanAll(ctx context.Context, force, dryRun bool) (Report, error) {
	e, err := connect(ctx)
	if err != nil {
		return Report{}, err
	}
	defer e.close()
	e.dryRun = dryRun
	report, err := cleanMatching(ctx, e, force, func(map[string]string) bool { return true })
	if err == nil && len(report.Kept) == 0 && owner.Self().Scope == "" {
		report.Images, err = removeOldImages(ctx, e, func(image.Summary) bool { return true })
	}
	return report, err
}

// CleanProcess removes the resources that one local process has left behind. If that process is
// alive, it removes nothing.
func CleanProcess(ctx context.Context, pid int) (Report, error) {
	e, err := connect(ctx)
	if err != nil {
		return Report{}, err
	}
	defer e.close()
	return cleanMatching(ctx, e, false, func(labelSet map[string]string) bool {
		o, err := owner.Parse(labelSet[LabelOwner])
		return err == nil && o.PID == pid
	})
}

// cleanMatching removes the resources in this process's scope whose labels match. Without force, it
// skips a resource unless its owner is known to be dead.
func cleanMatching(ctx context.Context, e *engine, force bool, matches func(labels map[string]string) bool) (Report, error) {
	self := owner.Self()
	return removeResources(ctx, e, func(labelSet map[string]string) bool {
		o, err := owner.Parse(labelSet[LabelOwner])
		if !matches(labelSet) || !o.InScopeOf(self) {
			return false
		}
		return force || err == nil && o.Liveness(self) == owner.Dead
	})
}

// removeOldImages removes the matching images that have assay's label, except the newest one and
// those that containers use. A run creates its network before it uses an image, so this must not be
// called while the network of any run exists.
func removeOldImages(ctx context.Context, e *engine, matches func(image.Summary) bool) (removed []string, err error) {
	list, err := e.api.ImageList(ctx, client.ImageListOptions{Filters: make(client.Filters).Add("label", Label+"=1")})
	if err != nil {
		return nil, fmt.Errorf("list images: %w", err)
	}
	images := slices.DeleteFunc(list.Items, func(i image.Summary) bool { return !matches(i) })
	slices.SortFunc(images, func(a, b image.Summary) int { return cmp.Compare(a.Created, b.Created) })
	var errs []error
	for _, i := range images[:max(0, len(images)-1)] {
		names := slices.DeleteFunc(i.RepoTags, func(tag string) bool { return tag == "<none>:<none>" })
		if len(names) == 0 {
			names = []string{i.ID}
		}
		if e.dryRun {
			removed = append(removed, names...)
			continue
		}
		for _, name := range names {
			_, err := e.api.ImageRemove(ctx, name, client.ImageRemoveOptions{PruneChildren: true})
			switch {
			case err == nil:
				removed = append(removed, name)
			case strings.Contains(err.Error(), "unrecognized image ID"): // already pruned with its child image
			case !errdefs.IsConflict(err) && ignoreNotFound(err) != nil: // a conflict: some container uses it
				errs = append(errs, fmt.Errorf("remove image %s: %w", name, err))
			}
		}
	}
	return removed, errors.Join(errs...)
}

// removeResources removes the containers, volumes and networks that have assay's labels and satisfy
// shouldRemove. It continues after errors, and returns them all.
func removeResources(ctx context.Context, e *engine, shouldRemove func(labels map[string]string) bool) (Report, error) {
	s := sweeper{shouldRemove: shouldRemove, dryRun: e.dryRun}
	// Label alone is not enough: a user may use the same key, and a container inherits it from its image.
	filter := make(client.Filters).Add("label", Label, LabelOwner)

	containers, err := e.api.ContainerList(ctx, client.ContainerListOptions{All: true, Filters: filter})
	s.recordError(err, "list containers")
	for _, c := range containers.Items {
		name := c.ID
		if len(c.Names) > 0 {
			name = c.Names[0][1:]
		}
		s.maybeRemove(&s.report.Containers, name, c.Labels, func() error {
			return removeContainer(ctx, e, c.ID)
		})
	}
	s.wg.Wait() // volumes and networks are in use until their containers are gone

	volumes, err := e.api.VolumeList(ctx, client.VolumeListOptions{Filters: filter})
	s.recordError(err, "list volumes")
	for _, v := range volumes.Items {
		s.maybeRemove(&s.report.Volumes, v.Name, v.Labels, func() error {
			_, err := e.api.VolumeRemove(ctx, v.Name, client.VolumeRemoveOptions{Force: true})
			return err
		})
	}
	networks, err := e.api.NetworkList(ctx, client.NetworkListOptions{Filters: filter})
	s.recordError(err, "list networks")
	for _, n := range networks.Items {
		s.maybeRemove(&s.report.Networks, n.Name, n.Labels, func() error {
			ctx, cancel := context.WithTimeout(ctx, networkRemoveTimeout)
			defer cancel()
			return retryWhileBusy(ctx, func() error {
				_, err := e.api.NetworkRemove(ctx, n.ID, client.NetworkRemoveOptions{})
				return ignoreNotFound(err)
			})
		})
	}
	s.wg.Wait()
	return s.report, errors.Join(s.errs...)
}

// networkRemoveTimeout bounds the wait for removed containers to detach from a network. Another
// program's container may never detach.
const networkRemoveTimeout = 10 * time.Second

// containerRemoveAttempts bounds the removals of one container that fail inside the engine. A
// storage driver fails if it deletes the container's files while something still writes them.
const containerRemoveAttempts = 10

// removeContainer kills and removes a container, or waits for a removal that is in progress. It
// also removes the anonymous volumes, which have no label by which they could be found later.
func removeContainer(ctx context.Context, e *engine, id string) error {
	for attempt := 1; ; attempt++ {
		err := retryWhileBusy(ctx, func() error {
			_, err := e.api.ContainerRemove(ctx, id, client.ContainerRemoveOptions{Force: true, RemoveVolumes: true})
			return ignoreNotFound(err)
		})
		canRetry := errdefs.IsInternal(err) && attempt < containerRemoveAttempts
		if !canRetry || !harness.Sleep(ctx, 200*time.Millisecond) {
			return err
		}
	}
}

// retryWhileBusy retries a removal while the engine reports that the resource is busy.
func retryWhileBusy(ctx context.Context, remove func() error) (err error) {
	_ = harness.Retry(ctx, 50*time.Millisecond, func() error { // err has the last result
		if err = remove(); isBusy(err) {
			return err
		}
		return nil
	})
	return err
}

// sweeper removes resources concurrently and collects the results.
type sweeper struct {
	shouldRemove func(map[string]string) bool
	dryRun       bool
	wg           sync.WaitGroup
	mu           sync.Mutex // guards the fields below
	report       Report
	errs         []error
}

func (s *sweeper) recordError(err error, action string) {
	if err == nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.errs = append(s.errs, fmt.Errorf("%s: %w", action, err))
}

// maybeRemove starts to remove a resource in the background, and adds its name to list on success.
// A resource that does not satisfy shouldRemove is reported as kept.
func (s *sweeper) maybeRemove(list *[]string, name string, labelSet map[string]string, remove func() error) {
	if !s.shouldRemove(labelSet) {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.report.Kept = append(s.report.Kept, name)
		return
	}
	if s.dryRun {
		remove = func() error { return nil }
	}
	s.wg.Go(func() {
		if err := ignoreNotFound(remove()); err != nil {
			s.recordError(err, "remove "+name)
			return
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		*list = append(*list, name)
	})
}
