// Converts between REAL and text as SQLite does.
//
// The functions of the C library use the decimal point of the program's locale, so no text here passes them with one.
#include "internal.h"

#include <math.h>
#include <stdio.h>

static bool is_digit(char byte) {
    return byte >= '0' && byte <= '9';
}

double dqlc_real_of_text(const char *text) {
    // SQLite uses 19 digits, and a larger exponent than this has the same effect.
    enum { MAXIMUM_DIGITS = 40, MAXIMUM_EXPONENT = 1 << 30 };
    text += strspn(text, " \t\n\v\f\r");
    char number[MAXIMUM_DIGITS + 32] = {*text == '-' ? '-' : '+', '0'};
    text += *text == '-' || *text == '+';
    size_t count = 0;
    long long exponent = 0;
    for (bool is_fraction = false; is_digit(*text) || (*text == '.' && !is_fraction); text++) {
        if (*text == '.') {
            is_fraction = true;
        } else if (count == MAXIMUM_DIGITS) {
            exponent += !is_fraction;
        } else {
            if (count > 0 || *text != '0') number[2 + count++] = *text;
            exponent -= is_fraction;
        }
    }
    if ((*text == 'e' || *text == 'E') && is_digit(text[1 + (text[1] == '-' || text[1] == '+')])) {
        long long written = strtoll(text + 1, NULL, 10);
        exponent += written > MAXIMUM_EXPONENT    ? MAXIMUM_EXPONENT
                    : written < -MAXIMUM_EXPONENT ? -MAXIMUM_EXPONENT
                                                  : written;
    }
    snprintf(number + 2 + count, sizeof number - 2 - count, "e%lld", exponent);
    return strtod(number, NULL);
}

void dqlc_text_of_real(double real, char text[DQLC_NUMBER_SIZE]) {
    if (!isfinite(real)) {
        strcpy(text, real < 0 ? "-Inf" : "Inf");
        return;
    }
    char local[64];
    // SQLite gives zero no sign.
    snprintf(local, sizeof local, "%.15g", real == 0 ? 0 : real);
    // Newer versions of SQLite also add digits if the text would otherwise be another number.
    if (strtod(local, NULL) != real) snprintf(local, sizeof local, "%.17g", real);
    size_t whole = strspn(local, "-0123456789");
    const char *rest = local + whole + strcspn(local + whole, "0123456789e");
    snprintf(text, DQLC_NUMBER_SIZE, "%.*s.%s%.24s", (int)whole, local, is_digit(*rest) ? "" : "0", rest);
}
