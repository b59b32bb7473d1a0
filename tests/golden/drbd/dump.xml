<config file="/etc/drbd.conf">
    <common>
    </common>
    <resource name="data" conf-file-line="/etc/drbd.d/data.res:1">
        <host name="c1">
            <volume vnr="0">
                <device minor="0">/dev/drbd0</device>
                <disk>/dev/ubdb</disk>
                <meta-disk>internal</meta-disk>
            </volume>
            <address family="ipv4" port="7788">10.77.4.1</address>
        </host>
        <host name="c2">
            <volume vnr="0">
                <device minor="0">/dev/drbd0</device>
                <disk>/dev/ubdb</disk>
                <meta-disk>internal</meta-disk>
            </volume>
            <address family="ipv4" port="7788">10.77.4.2</address>
        </host>
        <section name="net">
            <option name="protocol" value="C"/>
            <option name="ping-int" value="3"/>
            <option name="ping-timeout" value="30"/>
            <option name="connect-int" value="3"/>
        </section>
        <section name="disk">
            <option name="fencing" value="resource-only"/>
        </section>
        <section name="handlers">
            <option name="fence-peer" value="/usr/lib/drbd/crm-fence-peer.sh"/>
            <option name="after-resync-target" value="/usr/lib/drbd/crm-unfence-peer.sh"/>
        </section>
    </resource>
</config>
