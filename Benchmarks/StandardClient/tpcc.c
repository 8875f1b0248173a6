// TPC-C's mix. Benchmarks/StandardBenchmark/TPCC.swift has the same steps.
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "workloads.h"

enum { WAREHOUSES = 4, CUSTOMERS = 1000, LAST_NAMES = 333, ITEMS = 33333 };

struct line {
    int item, supplier, quantity;
};

static bool chance(int percent) {
    return number(1, 100) <= percent;
}

// Returns NURand of clause 2.1.6, with 0 as its constant.
static int skewed(int mask, int lowest, int highest) {
    return (number(0, mask) | number(lowest, highest)) % (highest - lowest + 1) + lowest;
}

static int other_warehouse(int warehouse) {
    return (warehouse + number(0, WAREHOUSES - 2)) % WAREHOUSES + 1;
}

static int find_customer(struct session *session, int warehouse, int district) {
    static const char *const parts[] = {"BAR", "OUGHT", "ABLE", "PRI", "PRES", "ESE", "ANTI", "CALLY", "ATION", "EING"};
    if (!chance(60)) return skewed(1023, 1, CUSTOMERS);
    int digits = skewed(255, 0, LAST_NAMES - 1);
    char name[16];
    sprintf(name, "%s%s%s", parts[digits / 100], parts[digits / 10 % 10], parts[digits % 10]);
    int count = run(session, "customersNamed", "iit", warehouse, district, name);
    check(count > 0, "a customer is missing");
    return integer_at(session, (count - 1) / 2, 0);
}

static int compare_lines(const void *left, const void *right) {
    const struct line *first = left, *second = right;
    return first->item != second->item ? first->item - second->item : first->supplier - second->supplier;
}

static void new_order(struct session *session, int warehouse, int district) {
    int customer = skewed(1023, 1, CUSTOMERS);
    int count = number(5, 15);
    bool is_local = true;
    struct line lines[15];
    for (struct line *line = lines; line < lines + count; line++) {
        line->item = skewed(8191, 1, ITEMS);
        line->supplier = chance(1) ? other_warehouse(warehouse) : warehouse;
        line->quantity = number(1, 10);
        is_local = is_local && line->supplier == warehouse;
    }
    if (chance(1)) lines[count - 1].item = ITEMS + 1;
    // PostgreSQL needs this order to avoid deadlocks.
    qsort(lines, (size_t)count, sizeof *lines, compare_lines);

    begin_write(session);
    run(session, "warehouseTax", "i", warehouse);
    run(session, "takeOrderNumber", "ii", warehouse, district);
    int order = integer_at(session, 0, 0) - 1;
    run(session, "customerTerms", "iii", warehouse, district, customer);
    run(session, "addOrder", "iiiiii", warehouse, district, order, customer, count, is_local);
    run(session, "addNewOrder", "iii", warehouse, district, order);
    for (int index = 0; index < count; index++) {
        struct line line = lines[index];
        if (run(session, "item", "i", line.item) == 0) {
            roll_back(session);
            return;
        }
        int amount = line.quantity * integer_at(session, 0, 0);
        run(session, "stockForUpdate", "iii", district * 24 - 23, line.supplier, line.item);
        int rest = integer_at(session, 0, 0) - line.quantity;
        char label[25];
        snprintf(label, sizeof label, "%s", text_at(session, 0, 1));
        run(session, "takeStock", "iiiii", rest < 10 ? rest + 91 : rest, line.quantity, line.supplier != warehouse,
            line.supplier, line.item);
        run(session, "addOrderLine", "iiiiiiiit", warehouse, district, order, index + 1, line.item, line.supplier,
            line.quantity, amount, label);
    }
    commit(session);
}

static void payment(struct session *session, int warehouse, int district) {
    bool is_remote = chance(15);
    int home_warehouse = is_remote ? other_warehouse(warehouse) : warehouse;
    int home_district = is_remote ? number(1, 10) : district;
    int amount = number(100, 500000);
    char names[32];

    begin_write(session);
    run(session, "payWarehouse", "ii", amount, warehouse);
    int length = sprintf(names, "%.10s    ", text_at(session, 0, 0));
    run(session, "payDistrict", "iii", amount, warehouse, district);
    sprintf(names + length, "%.10s", text_at(session, 0, 0));
    int customer = find_customer(session, home_warehouse, home_district);
    run(session, "chargeCustomer", "iiii", amount, home_warehouse, home_district, customer);
    if (strcmp(text_at(session, 0, 0), "BC") == 0) {
        char note[80];
        sprintf(note, "%d %d %d %d %d %d ", customer, home_district, home_warehouse, district, warehouse, amount);
        run(session, "noteBadCredit", "tiii", note, home_warehouse, home_district, customer);
    }
    run(session, "addHistory", "iiiiiit", home_warehouse, home_district, customer, warehouse, district, amount, names);
    commit(session);
}

static void order_status(struct session *session, int warehouse, int district) {
    begin_read(session);
    int customer = find_customer(session, warehouse, district);
    run(session, "customerBalance", "iii", warehouse, district, customer);
    run(session, "lastOrder", "iii", warehouse, district, customer);
    run(session, "orderLines", "iii", warehouse, district, integer_at(session, 0, 0));
    commit(session);
}

static void delivery(struct session *session, int warehouse) {
    int carrier = number(1, 10);
    begin_write(session);
    for (int district = 1; district <= 10; district++) {
        if (run(session, "oldestNewOrderForUpdate", "ii", warehouse, district) == 0) continue;
        int order = integer_at(session, 0, 0);
        run(session, "removeNewOrder", "iii", warehouse, district, order);
        run(session, "setCarrier", "iiii", carrier, warehouse, district, order);
        int customer = integer_at(session, 0, 0);
        run(session, "deliverLines", "iii", warehouse, district, order);
        run(session, "orderTotal", "iii", warehouse, district, order);
        run(session, "creditCustomer", "iiii", integer_at(session, 0, 0), warehouse, district, customer);
    }
    commit(session);
}

static void stock_level(struct session *session, int warehouse, int district) {
    begin_read(session);
    run(session, "nextOrderNumber", "ii", warehouse, district);
    int next = integer_at(session, 0, 0);
    run(session, "countLowStock", "iiiii", warehouse, district, next - 20, next - 1, number(10, 20));
    commit(session);
}

void tpcc(struct session *session) {
    int warehouse = number(1, WAREHOUSES);
    int district = number(1, 10);
    int choice = number(1, 100);
    if (choice <= 45) {
        new_order(session, warehouse, district);
    } else if (choice <= 88) {
        payment(session, warehouse, district);
    } else if (choice <= 92) {
        order_status(session, warehouse, district);
    } else if (choice <= 96) {
        delivery(session, warehouse);
    } else {
        stock_level(session, warehouse, district);
    }
}
