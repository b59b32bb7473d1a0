"""Cross faults with protections, under a real Patroni and claimed jobs, beside three etcd members: `make grid ONLY=store`.

`cells` is the table. `play` runs one cell in a `site`, which has the lab of `machines`, and causes one of the `faults`.
`verdict` judges what was seen. The programs in `inside` run on the nodes.
"""
