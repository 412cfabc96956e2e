"""The checksum and the version number of RDB files and DUMP payloads."""
import struct


def table_entry(value):
    for _ in range(8):
        value = value >> 1 ^ (0x95AC9329AC4BC9B5 if value & 1 else 0)
    return value


TABLE = [table_entry(value) for value in range(256)]


def with_checksum(body):
    crc = 0
    for byte in body:
        crc = TABLE[(crc ^ byte) & 0xFF] ^ crc >> 8
    return body + struct.pack("<Q", crc)


def file_as_version(data, version):
    header = b"VALKEY%03d" if data.startswith(b"VALKEY") else b"REDIS%04d"
    return with_checksum(header % version + data[9:-8])


def payload_as_version(payload, version):
    return with_checksum(payload[:-10] + struct.pack("<H", version))
