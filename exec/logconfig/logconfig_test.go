package logconfig_test

import (
	"fmt"
	"strings"
	"testing"

	"skep/exec/logconfig"
)

// Each row is a driver with options, and a part of the result or of the error.
func TestParse(t *testing.T) {
	for request, want := range map[string]string{
		"json-file max-size=1k":                          "MaxSize:1000 MaxFiles:1 Compress:false",
		"json-file max-size=1k max-file=3 compress=true": "MaxSize:1000 MaxFiles:3 Compress:true",
		"json-file mode=blocking":                        "Blocking:false",
		"json-file max-buffer-size=1m":                   "max-buffer-size was ignored",
		"json-file mode=fast":                            "want one of blocking, non-blocking",
		"json-file max-size=big":                         "want a size",
		"json-file tag={{.Nope}}":                        "invalid log opt tag",
		"local max-size=1k":                              "MaxFiles:5 Compress:true",
		"none max-size=1k":                               "were ignored: max-size",
		"splunk":                                         "no log driver named 'splunk'",
		"journald max-size=1k":                           "unknown log opt 'max-size' for journald log driver: the supported options are cache-",
		"journald cache-disabled=true mode=blocking":     "Unreadable:true Blocking:true",
		"journald cache-max-file=1 max-buffer-size=1g":   "MaxSize:1073741824 MaxFiles:2",
		"syslog": "Network:unix Address:/dev/log",
		"syslog syslog-address=tcp+tls://[::1] syslog-tls-skip-verify=true": "Network:tcp Address:[::1]:514 TLS:true SkipVerify:true",
		"syslog syslog-address=host:514":                                    "begins with udp://",
		"syslog syslog-address=unix://dev/log":                              "absolute path",
		"syslog syslog-facility=24":                                         "want one of kern",
		"syslog syslog-tls-ca-cert=/ca":                                     "needs a syslog-address with tcp+tls://",
		"gelf":                                                              "gelf-address is a required parameter",
		"gelf gelf-address=udp://h:70000":                                   "want udp://HOST:PORT",
		"gelf gelf-address=tcp://h gelf-compression-level=1":                "needs a gelf-address with udp://",
		"gelf gelf-address=tcp://h gelf-tcp-max-reconnect=2 gelf-tcp-reconnect-delay=3": "Retries:2 RetryWait:3s",
		"fluentd fluentd-address=h":                                            "Network:tcp Address:h:24224",
		"fluentd fluentd-buffer-limit=4g":                                      "MaxSize:1073741824 MaxFiles:5",
		"fluentd fluentd-async-reconnect-interval=1s fluentd-write-timeout=2s": "Reconnect:1s WriteTimeout:2s",
		"fluentd fluentd-retry-wait=5":                                         "want a duration",
	} {
		words, options := strings.Fields(request), map[string]string{}
		for _, o := range words[1:] {
			key, value, _ := strings.Cut(o, "=")
			options[key] = value
		}
		c, err := logconfig.Parse(words[0], options)
		got := fmt.Sprintf("%+v", c)
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", request, got, want)
		}
	}
}
