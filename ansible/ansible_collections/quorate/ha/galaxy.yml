namespace: quorate
name: ha
version: 0.5.0
readme: README.md
description: Set up and change high-availability clusters with quorate
authors:
  - The quorate project
license:
  - GPL-2.0-or-later
tags: [cluster, high_availability, linux]
