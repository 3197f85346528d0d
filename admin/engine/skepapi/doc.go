// Package skepapi serves the routes that Skep adds to Docker's: backups, the format level and
// trust in images ([API]), the machine and its operating system ([MachineAPI]), and problems and
// the dashboard's overview ([MonitorAPI]).
//
// The files http*.go serve /skep/http: the settings of the HTTP proxy, and its routes with their
// certificates and requests.
package skepapi
