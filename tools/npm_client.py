#!/usr/bin/env python3
"""Unpacks npm for a system that has Node.js without it: npm_client.py FOLDER.

Debian divides npm into over 350 packages, while this one archive has all of it. Only its JavaScript is used, so the build for amd64
serves every architecture. This npm runs on Debian 12's Node.js 18.
"""
import conda_forge

BUILDS = {"nodejs ==20.20.2 h44b80ee_0": "9a4af21d212e0b4aa8ed2b8c14786560a2923554d7ae1a8cd77ba9952e81b3af"}

if __name__ == "__main__":
    conda_forge.main(BUILDS)
