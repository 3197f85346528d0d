// Package skepapi serves the routes that Skep adds to Docker's: backups, the format level and
// trust in images ([API]), the machine and its operating system ([MachineAPI]), and problems and
// the dashboard's overview ([MonitorAPI]).
package skepapi
