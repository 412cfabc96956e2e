/* user_change.h: how much a change of users can affect a node's connections. It is the `client` of
 * a LETTER_USERS, so that a node with many users or connections need not visit them all. */
#pragma once

/* From the widest to the narrowest. All but the first concern a user other than "default" that
 * lacks full permissions, both before and after. */
enum user_change {
    USER_CHANGE_ANY,
    USER_CHANGE_CHANNELS, /* it has other channel permissions */
    USER_CHANGE_KEYS,     /* it has other key permissions */
    USER_CHANGE_OTHER,    /* it is new, or only its flags, passwords or commands can differ */
};
