// This file derives a server's version from the tag of its image, or from a Terraform file.

package configfile

import (
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/assay-project/assay/internal/trends/semver"
)

var (
	// imageTag captures the version in a tag, and its major, minor and patch numbers. The version may
	// follow Scala's, Strimzi's, or the name of a RocketMQ component.
	imageTag = lazyRegexp(`^[^:@]*:(?:[\w.]+-kafka-|(?:broker|server)-|v)?((\d\d?)(?:\.(\d+))?(?:\.(\d+))?)(?:$|[-_.@])`)
	scalaTag = lazyRegexp(`:2\.1[0-3]-(\d+\.)`)
	// versionedImage matches the images whose tags are the server's versions.
	versionedImage = lazyRegexp(`(^|/)(apache|bitnami\w*|wurstmeister|strimzi|ubuntu)/|(^|/)(redis|nats|rocketmq):`)
)

// majorVersions returns the major versions that a system has had.
func (s System) majorVersions() []int {
	return map[System][]int{Kafka: {0, 1, 2, 3, 4}, RocketMQ: {4, 5}, NATS: {2}, Redis: {2, 3, 4, 5, 6, 7, 8}}[s]
}

// imageVersion returns the KeyVersion entry that the tag of a system's image implies, or nil if the
// version is unknown. A tag that floats over several releases gives the oldest.
func imageVersion(system System, image Value) []entry {
	name, reference := imageName(image.Text), path.Base(image.Text)
	if system == Kafka {
		reference = scalaTag.ReplaceAllString(reference, ":$1")
	}
	m := imageTag.FindStringSubmatch(reference)
	if m == nil {
		return nil
	}
	major, _ := strconv.Atoi(m[2])
	minor, _ := strconv.Atoi(m[3])
	version := Value{Text: m[1], At: image.At, Assumed: image.Assumed}
	switch {
	case m[3] == "":
		version.Text, version.Caveat = m[2]+".0", "the tag does not state the minor version"
	case m[4] == "" && system != Kafka: // no result depends on Kafka's patch release
		version.Caveat = "the tag does not state the patch release, so the oldest is used"
	}
	switch {
	case strings.HasPrefix(name, "cp-") || name == "confluent-local":
		version.Text = confluentKafkaVersion(major, minor)
	case strings.HasPrefix(name, "valkey"):
		version.Text, version.Caveat = "7.2", "Valkey has its own version numbers, and is a fork of Redis 7.2"
	case strings.HasPrefix(name, "redis-stack"):
		version.Text, version.Caveat = fmt.Sprint(major, ".", minor), "Redis Stack has its own patch numbers"
	case !slices.Contains(system.majorVersions(), major), system == NATS && m[3] == "": // NATS 2.0 has no JetStream
		return nil
	case versionedImage.MatchString(image.Text) || bitnamiImage.MatchString(image.Text):
	case strings.Contains(name, string(system)) && m[3] != "" && major >= 2:
		version.Caveat = "the tag of an unknown image need not be the server's version"
	default:
		return nil
	}
	return []entry{{KeyVersion, version}}
}

var mskVersion = lazyRegexp(`^\s*kafka_versions?\s*=\s*\[?\s*"(\d+\.\d+(?:\.\d+)?)`)

// terraformVersion returns the oldest Kafka version that a file's Amazon MSK resources name.
func terraformVersion(src source) (oldest Value) {
	for i, line := range strings.Split(src.text, "\n") {
		if m := mskVersion.FindStringSubmatch(line); m != nil && (oldest.Text == "" || semver.Before(m[1], oldest.Text)) {
			oldest = Value{Text: m[1], At: src.at(i + 1), Caveat: "it is the oldest version in the file"}
		}
	}
	return oldest
}

// confluentKafkaVersion returns the version of Kafka in a version of Confluent Platform.
func confluentKafkaVersion(major, minor int) string {
	switch {
	case major >= 7:
		major -= 4
	case major == 6:
		major, minor = 2, minor+6
	case major >= 4:
		major -= 3
	default:
		major, minor = 0, 10+minor/3
	}
	return fmt.Sprintf("%d.%d", major, minor)
}
