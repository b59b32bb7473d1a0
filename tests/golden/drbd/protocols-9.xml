<config file="/etc/drbd.conf">
    <common>
        <section name="net">
            <option name="protocol" value="A"/>
        </section>
    </common>
    <resource name="inherits" conf-file-line="/etc/drbd.conf:3">
        <host name="n1">
            <volume vnr="0">
                <device minor="1">/dev/drbd1</device>
                <disk>/dev/sdb</disk>
                <meta-disk>internal</meta-disk>
            </volume>
            <address family="ipv4" port="7781">10.1.0.1</address>
        </host>
        <host name="n2">
            <volume vnr="0">
                <device minor="1">/dev/drbd1</device>
                <disk>/dev/sdb</disk>
                <meta-disk>internal</meta-disk>
            </volume>
            <address family="ipv4" port="7781">10.1.0.2</address>
        </host>
        <connection>
            <host name="n1"><address family="ipv4" port="7781">10.1.0.1</address></host>
            <host name="n2"><address family="ipv4" port="7781">10.1.0.2</address></host>
        </connection>
    </resource>
    <resource name="overrides" conf-file-line="/etc/drbd.conf:5">
        <host name="n1">
            <volume vnr="0">
                <device minor="2">/dev/drbd2</device>
                <disk>/dev/sdc</disk>
                <meta-disk>internal</meta-disk>
            </volume>
            <address family="ipv4" port="7782">10.1.0.1</address>
        </host>
        <host name="n2">
            <volume vnr="0">
                <device minor="2">/dev/drbd2</device>
                <disk>/dev/sdc</disk>
                <meta-disk>internal</meta-disk>
            </volume>
            <address family="ipv4" port="7782">10.1.0.2</address>
        </host>
        <connection>
            <host name="n1"><address family="ipv4" port="7782">10.1.0.1</address></host>
            <host name="n2"><address family="ipv4" port="7782">10.1.0.2</address></host>
        </connection>
        <section name="net">
            <option name="protocol" value="C"/>
        </section>
    </resource>
    <resource name="moving" conf-file-line="/etc/drbd.conf:7">
        <host floating="1">
            <volume vnr="0">
                <device minor="3">/dev/drbd3</device>
                <disk>/dev/sdd</disk>
                <meta-disk>internal</meta-disk>
            </volume>
            <address family="ipv4" port="7783">127.0.0.1</address>
        </host>
        <host floating="1">
            <volume vnr="0">
                <device minor="3">/dev/drbd3</device>
                <disk>/dev/sdd</disk>
                <meta-disk>internal</meta-disk>
            </volume>
            <address family="ipv4" port="7783">10.1.0.2</address>
        </host>
        <connection>
            <host name="127.0.0.1:7783"><address family="ipv4" port="7783">127.0.0.1</address></host>
            <host name="10.1.0.2:7783"><address family="ipv4" port="7783">10.1.0.2</address></host>
        </connection>
        <section name="net">
            <option name="protocol" value="B"/>
        </section>
    </resource>
    <resource name="upper" conf-file-line="/etc/drbd.conf:9">
        <host name="n1 n2">
            <volume vnr="0">
                <device minor="10">/dev/drbd10</device>
                <disk>/dev/drbd2</disk>
                <meta-disk>internal</meta-disk>
            </volume>
            <address family="ipv4" port="7790">10.1.0.100</address>
        </host>
        <host name="far">
            <volume vnr="0">
                <device minor="10">/dev/drbd10</device>
                <disk>/dev/sdb</disk>
                <meta-disk>internal</meta-disk>
            </volume>
            <address family="ipv4" port="7790">10.9.0.1</address>
        </host>
        <connection>
            <host name="n1_n2"><address family="ipv4" port="7790">10.1.0.100</address></host>
            <host name="far"><address family="ipv4" port="7790">10.9.0.1</address></host>
        </connection>
    </resource>
    <resource name="recovery" conf-file-line="/etc/drbd.conf:12">
        <host name="n1">
            <volume vnr="0">
                <device minor="4">/dev/drbd4</device>
                <disk>/dev/sde</disk>
                <meta-disk>internal</meta-disk>
            </volume>
            <address family="ipv4" port="7784">10.1.0.1</address>
        </host>
        <host name="n2">
            <volume vnr="0">
                <device minor="4">/dev/drbd4</device>
                <disk>/dev/sde</disk>
                <meta-disk>internal</meta-disk>
            </volume>
            <address family="ipv4" port="7784">10.1.0.2</address>
        </host>
        <host name="far">
            <volume vnr="0">
                <device minor="4">/dev/drbd4</device>
                <disk>/dev/sde</disk>
                <meta-disk>internal</meta-disk>
            </volume>
            <address family="ipv4" port="7784">10.9.0.1</address>
        </host>
        <connection>
            <host name="n1"><address family="ipv4" port="7784">10.1.0.1</address></host>
            <host name="n2"><address family="ipv4" port="7784">10.1.0.2</address></host>
            <section name="net">
                <option name="protocol" value="C"/>
            </section>
        </connection>
        <connection>
            <host name="n1"><address family="ipv4" port="7784">10.1.0.1</address></host>
            <host name="far"><address family="ipv4" port="7784">10.9.0.1</address></host>
            <section name="net">
                <option name="on-congestion" value="pull-ahead"/>
            </section>
        </connection>
        <connection>
            <path>
                <host name="n2"><address family="ipv4" port="7794">10.1.0.2</address></host>
                <host name="far"><address family="ipv4" port="7794">10.9.0.1</address></host>
            </path>
        </connection>
    </resource>
    <resource name="mesh" conf-file-line="/etc/drbd.conf:17">
        <host name="n1">
            <volume vnr="0">
                <device minor="5">/dev/drbd5</device>
                <disk>/dev/sdf</disk>
                <meta-disk>internal</meta-disk>
            </volume>
            <address family="ipv4" port="7785">10.1.0.1</address>
        </host>
        <host name="n2">
            <volume vnr="0">
                <device minor="5">/dev/drbd5</device>
                <disk>/dev/sdf</disk>
                <meta-disk>internal</meta-disk>
            </volume>
            <address family="ipv4" port="7785">10.1.0.2</address>
        </host>
        <host name="far">
            <volume vnr="0">
                <device minor="5">/dev/drbd5</device>
                <disk>/dev/sdf</disk>
                <meta-disk>internal</meta-disk>
            </volume>
            <address family="ipv4" port="7785">10.9.0.1</address>
        </host>
        <connection>
            <host name="n1"><address family="ipv4" port="7785">10.1.0.1</address></host>
            <host name="n2"><address family="ipv4" port="7785">10.1.0.2</address></host>
            <section name="net">
                <option name="protocol" value="B"/>
            </section>
        </connection>
        <connection>
            <host name="n1"><address family="ipv4" port="7785">10.1.0.1</address></host>
            <host name="far"><address family="ipv4" port="7785">10.9.0.1</address></host>
            <section name="net">
                <option name="protocol" value="B"/>
            </section>
        </connection>
        <connection>
            <host name="n2"><address family="ipv4" port="7785">10.1.0.2</address></host>
            <host name="far"><address family="ipv4" port="7785">10.9.0.1</address></host>
            <section name="net">
                <option name="protocol" value="B"/>
            </section>
        </connection>
        <section name="net">
            <option name="protocol" value="C"/>
        </section>
    </resource>
</config>
