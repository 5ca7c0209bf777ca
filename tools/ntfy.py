#!/usr/bin/env python3
"""Installs the ntfy server, for tests/alerts/ntfy_test.py: ntfy.py FOLDER. This is conda-forge's build for amd64."""
import conda_forge

BUILDS = {"ntfy ==2.21.0 h280c20c_0": "c88c565cafd9e4b8071235e84c0bd3b2eef76eb709e036fb71cc5ffc5a8f2b85"}

if __name__ == "__main__":
    conda_forge.main(BUILDS)
