package labelspec

import (
	"fmt"
	"strconv"
	"strings"
)

// NoPublicPorts is the value of [PublicPorts] that lists no port.
const NoPublicPorts = "none"

// Public returns the container's ports that [PublicPorts] lists.
func Public(labels map[string]string) ([]uint16, error) {
	if labels[PublicPorts] == NoPublicPorts {
		return nil, nil
	}
	ports, err := appendList(nil, labels[PublicPorts], publicPort)
	if err != nil {
		return nil, fmt.Errorf("label %s: %w", PublicPorts, err)
	}
	return ports, nil
}

func publicPort(item string) (uint16, error) {
	port, err := strconv.ParseUint(strings.TrimSuffix(item, "/tcp"), 10, 16)
	if err != nil || port == 0 {
		return 0, wrong(item, "a TCP port of the container, such as 5432, or "+NoPublicPorts)
	}
	return uint16(port), nil
}
