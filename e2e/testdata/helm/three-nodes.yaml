server: {nodes: 3}
