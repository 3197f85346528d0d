package folders

import (
	"io/fs"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/docker/cli/cli/compose/types"
)

// guess says whether a service only reads a mount. In doubt it is a volume: that takes writes, too.
func (m *mount) guess() kind {
	switch {
	case m.readOnly:
		return asFiles
	case !m.here.exists || m.here.empty:
		return asVolume // there is nothing to read
	case !m.here.dir && isState(filepath.Base(m.source)):
		return asVolume
	case m.here.templates && takesRendered(path.Clean(m.target)):
		return asVolume
	case !m.here.dir, isSettings(path.Clean(m.target)) && !m.hasMountsBelow():
		return asFiles
	}
	return asVolume
}

// isState reports whether the name of a file says that a program keeps its state in it.
func isState(name string) bool {
	return name == "acme.json" || slices.Contains(strings.Fields(".db .sqlite .sqlite3 .bolt .rdb .aof .log"), strings.ToLower(filepath.Ext(name)))
}

func isTemplate(e fs.DirEntry) bool {
	return slices.Contains([]string{".template", ".tmpl", ".tpl", ".j2"}, filepath.Ext(e.Name()))
}

// takesRendered reports whether a template in a directory of a container is of use only after an
// entrypoint has written the result beside it. Elsewhere, as in /etc/nginx/templates, it is only read.
func takesRendered(dir string) bool {
	return strings.HasSuffix(dir, ".d") || slices.Contains([]string{"/etc/nginx", "/etc/prometheus", "/usr/local/etc/haproxy"}, dir)
}

// isSettings reports whether programs are known to only read a directory of their container.
func isSettings(dir string) bool {
	const known = `/etc/nginx /etc/caddy /etc/prometheus /etc/alertmanager /etc/grafana/provisioning /etc/loki /etc/promtail
		/usr/local/etc/haproxy /usr/share/nginx/html /usr/local/apache2/htdocs`
	const written = "/etc/dnsmasq.d /etc/nginx/certs /etc/nginx/vhost.d"
	under := func(top string) bool { return strings.HasPrefix(dir+"/", top+"/") }
	if slices.ContainsFunc(strings.Fields(written), under) {
		return false
	}
	return strings.HasSuffix(dir, ".d") || slices.ContainsFunc(strings.Fields(known), under)
}

// looksLikeFile reports whether both ends of a mount are named like a file of one type.
func (m *mount) looksLikeFile() bool {
	ext := path.Ext(m.target)
	return ext != "" && ext != ".d" && ext == filepath.Ext(m.source)
}

// hasMountsBelow reports whether mount points have to be made in a mount, which files do not allow.
func (m *mount) hasMountsBelow() bool {
	return slices.ContainsFunc(m.service.Volumes, func(v types.ServiceVolumeConfig) bool {
		return strings.HasPrefix(path.Clean(v.Target), path.Clean(m.target)+"/")
	})
}
