package httpspec

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"
)

// Compression, rate limits and the maintenance page were added to routes in format level 5. During an upgrade, some
// proxies are of level 4 and do not know them. These settings are therefore grouped in [Delivery], so that they can be
// detected and removed together.

const (
	maxRate    = 1_000_000
	maxMessage = 2 << 10
)

// Delivery has the settings of a route that need format level 5.
type Delivery struct {
	Compress bool `cbor:"22,keyasint,omitempty" json:",omitempty"`
	// Rate is how many requests a client may make in RatePeriod; 0 for any number.
	Rate       int           `cbor:"23,keyasint,omitempty" json:",omitempty"`
	RatePeriod time.Duration `cbor:"24,keyasint,omitempty" json:",omitempty"`
	// Maintenance is the text of a page that all clients but those in MaintenanceAllow get in place of the site.
	Maintenance      string         `cbor:"25,keyasint,omitempty" json:",omitempty"`
	MaintenanceAllow []netip.Prefix `cbor:"26,keyasint,omitempty" json:",omitempty"`
}

// WithoutDelivery returns the route as a proxy of level 4 gets it. That proxy cannot show the maintenance page, so a
// route in maintenance admits nobody there: its tasks may be unable to serve.
func (r *Route) WithoutDelivery() Route {
	older := *r
	older.Delivery = Delivery{}
	if r.Maintenance != "" {
		older.Allow = nobody()
	}
	return older
}

// nobody returns an allow list that matches no client. An empty list would admit everybody.
func nobody() []netip.Prefix { return []netip.Prefix{netip.PrefixFrom(netip.IPv4Unspecified(), 32)} }

// shareMaintenance extends the maintenance of the route without a name, which is sorted first, to the routes that have
// no such label. They lead to the same tasks, which are meant to be left alone.
func shareMaintenance(routes []Route, labels map[string]string) {
	main := &routes[0]
	if main.Name != "" || main.Maintenance == "" {
		return
	}
	for i := range routes {
		r := &routes[i]
		if _, own := labels[r.Label("maintenance")]; own {
			continue
		}
		r.Maintenance = main.Maintenance
		if len(r.MaintenanceAllow) == 0 {
			r.MaintenanceAllow = main.MaintenanceAllow
		}
	}
}

// SharingMaintenance returns the named routes that show a maintenance page only because the route without a name does.
func SharingMaintenance(labels map[string]string) []Route {
	routes, _ := Parse(labels) // wrong labels give no routes
	return slices.DeleteFunc(routes, func(r Route) bool {
		_, hasOwnLabel := labels[r.Label("maintenance")]
		return hasOwnLabel || r.Maintenance == ""
	})
}

func isDeliveryKey(key string) bool {
	return slices.Contains([]string{"compress", "rate-limit", "maintenance", "maintenance-allow"}, key)
}

func (d *Delivery) setDelivery(key, value string) (err error) {
	switch key {
	case "compress":
		d.Compress, err = parseBool(value)
	case "rate-limit":
		d.Rate, d.RatePeriod, err = parseRate(value)
	case "maintenance":
		d.Maintenance, err = parseMessage(value)
	case "maintenance-allow":
		d.MaintenanceAllow, err = ParseRanges(list(value))
	}
	return err
}

func parseRate(value string) (requests int, period time.Duration, err error) {
	if value == "false" {
		return 0, 0, nil
	}
	number, unit, _ := strings.Cut(value, "/")
	requests, err = strconv.Atoi(strings.TrimSpace(number))
	period = map[string]time.Duration{"s": time.Second, "m": time.Minute, "h": time.Hour}[strings.TrimSpace(unit)]
	if err != nil || requests < 1 || requests > maxRate || period == 0 {
		return 0, 0, fmt.Errorf("%q is not a rate such as 20/s, 300/m or 1000/h, of up to %d requests", shorten(value), maxRate)
	}
	return requests, period, nil
}

// parseMessage returns the text of the maintenance page for a label's value, or "" for false.
func parseMessage(value string) (string, error) {
	const standard = "This site is down for maintenance. Please try again later."
	on, err := strconv.ParseBool(value)
	switch {
	case err == nil && on:
		return standard, nil
	case err == nil:
		return "", nil
	// As a message, one of these words would close a site that was meant to be open.
	case value == "" || slices.Contains([]string{"no", "off", "yes", "on"}, strings.ToLower(value)):
		return "", fmt.Errorf("%q is not true, false or a message for visitors", value)
	case len(value) > maxMessage || !utf8.ValidString(value):
		return "", errors.New("the message for visitors must be at most 2 KiB of UTF-8")
	}
	return value, nil
}
