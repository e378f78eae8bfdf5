// Package outage drops all packets between a store and its clients for longer than a lease, at the default settings.
// Its test belongs to the gate of a release, and needs root.
package outage
