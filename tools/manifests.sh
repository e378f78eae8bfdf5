#!/usr/bin/env bash
# Writes the manifests of the server, for users without Helm, from the chart. tools/manifests.sh DIRECTORY
set -euo pipefail
cd "$(dirname "$0")/.."
out=$1

# render FILE NODES
render() {
	mkdir -p "$out/${1%/*}"
	{
		echo "# make manifests writes this file from deploy/helm/hapax. See kustomization.yaml."
		helm template hapax deploy/helm/hapax --set "server.nodes=$2" --show-only "templates/server/${1#*/}" | sed '1d; /^# Source:/d; /^$/d'
	} >"$out/$1"
}

render server/hapax.yaml 1
for file in hapax.yaml leader.yaml disruption.yaml; do
	render "cluster/$file" 3
done
