package api

const (
	// ProductName is the name of the component in the API's version that has Skep's own version.
	ProductName = "Skep"
	// DockerVersion is the release of Docker whose API Skep speaks. The API gives it as the
	// server's version, because clients choose their features by that number.
	DockerVersion = "29.10.2"
)
